/* meta_rows.c - encodes rows of the `meta` table: a node's identity, its term and vote, and the
 * index and term of the last compacted log entry.  The rows are text, so that they are readable in
 * mdb_dump. */
#include <storage/meta_rows.h>

#include <base/encoding/hex.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/mark_row.h>
#include <wire/formats.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void meta_put_text(struct meta_put *row, const char *key, const char *text)
{
    ASSERT(strlen(key) < META_KEY_MAX && strlen(text) < META_TEXT_MAX);
    memset(row, 0, sizeof *row);
    memcpy(row->key, key, strlen(key));
    memcpy(row->text, text, strlen(text));
}

void meta_put_id(struct meta_put *row, const char *key, uint64_t id)
{
    meta_put_text(row, key, "");
    snprintf(row->text, META_TEXT_MAX, "%016" PRIx64, id);
}

void meta_incarnation_text(const unsigned char in[INCARNATION_SIZE], char out[INCARNATION_TEXT])
{
    hex_encode(slice_of(in, INCARNATION_SIZE), out);
}

void meta_of_cluster(uint64_t cluster, struct meta_put *row)
{
    meta_put_id(row, "cluster", cluster);
}

void meta_of_origin(struct lineage lineage, struct meta_put *row)
{
    meta_put_id(row, META_LINEAGE, lineage.origin);
}

void meta_of_identity(const struct identity *identity, struct meta_put rows[IDENTITY_ROWS])
{
    meta_put_text(&rows[0], "format", LOG_FORMAT);
    meta_of_cluster(identity->cluster, &rows[1]);
    meta_put_id(&rows[2], "node_id", identity->id);
    meta_put_text(&rows[3], "name", identity->name);
    meta_put_text(&rows[4], "raft_addr", identity->raft_addr);
    meta_put_text(&rows[5], "members", identity->members);
    meta_put_text(&rows[6], "incarnation", "");
    meta_incarnation_text(identity->incarnation, rows[6].text);
}

void meta_put_number(struct meta_put *row, const char *key, uint64_t number)
{
    meta_put_text(row, key, "");
    snprintf(row->text, META_TEXT_MAX, "%" PRIu64, number);
}

void meta_of_vote(raft_term term, raft_id vote, struct meta_put rows[VOTE_ROWS])
{
    meta_put_number(&rows[0], "term", term);
    meta_put_id(&rows[1], "vote", vote);
}

void meta_of_base(raft_index base, raft_term base_term, struct meta_put rows[BASE_ROWS])
{
    meta_put_number(&rows[0], "base_index", base);
    meta_put_number(&rows[1], "base_term", base_term);
}

void meta_of_mark(struct raft_position mark, struct meta_put *row)
{
    meta_put_text(row, META_MARK, "");
    snprintf(row->text, META_TEXT_MAX, "%" PRIu64 " %" PRIu64, mark.index, mark.term);
}

bool meta_parse_mark(const char *text, struct raft_position *out)
{
    return sscanf(text, "%" SCNu64 " %" SCNu64, &out->index, &out->term) == 2;
}

bool meta_parse_incarnation(const char *text, unsigned char out[INCARNATION_SIZE])
{
    return hex_decode(slice_text(text), out, INCARNATION_SIZE);
}
