/* claim.c - encodes, signs and compares claims.  A claim is a signed statement that a process is
 * running.  Two processes that run on copies of one data directory exchange claims to decide which
 * of them must stop (claim.h). */
#include <peer/claim.h>

#include <base/encoding/hex.h>

#include <sha256.h>

enum { FIELD_SIZE = sizeof(uint64_t), FIELDS = CLAIM_SIZE / FIELD_SIZE };

void claim_encode(const struct claim *claim, unsigned char out[CLAIM_SIZE])
{
    const uint64_t fields[FIELDS] = { claim->process,  claim->started_ms, claim->has_been_active,
                                      claim->term,     claim->commit,     claim->rival,
                                      claim->signature };
    for (size_t i = 0; i < FIELDS; i++)
        little_endian_put(out + i * FIELD_SIZE, fields[i], FIELD_SIZE);
}

struct claim claim_decode(const unsigned char bytes[CLAIM_SIZE])
{
    uint64_t fields[FIELDS];
    for (size_t i = 0; i < FIELDS; i++)
        fields[i] = little_endian_get(bytes + i * FIELD_SIZE, FIELD_SIZE);
    return (struct claim){ .process = fields[0],
                           .started_ms = fields[1],
                           .has_been_active = fields[2],
                           .term = fields[3],
                           .commit = fields[4],
                           .rival = fields[5],
                           .signature = fields[6] };
}

void claim_format(const struct claim *claim, char out[CLAIM_TEXT_SIZE])
{
    unsigned char bytes[CLAIM_SIZE];
    claim_encode(claim, bytes);
    hex_encode(slice_of(bytes, sizeof bytes), out);
}

struct claim claim_parse(struct slice text)
{
    unsigned char bytes[CLAIM_SIZE];
    return hex_decode(text, bytes, sizeof bytes) ? claim_decode(bytes) : (struct claim){ 0 };
}

/* Computes a claim's signature: the first 8 bytes of a SHA-256 over `key` and all fields of the
 * claim except the signature.
 *
 * src/node/identity/lost_writes.c signs its receipts with the same key.  That is safe because it
 * hashes a different number of bytes.  A receipt and a claim therefore never give SHA-256 the same
 * input, and the signature of one cannot pass for that of the other. */
static uint64_t signature_of(const struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE])
{
    unsigned char bytes[CLAIM_SIZE], digest[SHA256_DIGEST_LENGTH];
    SHA256_CTX sha256;
    claim_encode(claim, bytes);
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, key, DIRECTORY_KEY_SIZE);
    SHA256_Update(&sha256, bytes, CLAIM_SIZE - sizeof claim->signature);
    SHA256_Final(digest, &sha256);
    return little_endian_get(digest, sizeof claim->signature);
}

void claim_sign(struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE])
{
    claim->signature = signature_of(claim, key);
}

bool claim_proves_copy(const struct claim *claim, const unsigned char key[DIRECTORY_KEY_SIZE],
                       uint64_t own_process)
{
    /* A valid signature shows that the signer has this directory's secret key.  But this process
     * has the key too, and a faulty peer could send this process's own claim back (a reflection
     * attack).  So the signer, `claim->process`, must be another process. */
    bool is_reflected = claim->process == own_process;
    return claim->rival == own_process && !is_reflected &&
           claim->signature == signature_of(claim, key);
}

/* Of two processes that run with the same member id, one must stop.  Returns true if process `a`
 * keeps running and process `b` stops. */
bool claim_outranks(const struct claim *a, const struct claim *b)
{
    /* Prefer a process that has already taken part in the cluster to a newly started duplicate.
     * This test comes first because the duplicate may have a higher term, or a wrong clock. */
    if (a->has_been_active != b->has_been_active)
        return a->has_been_active > b->has_been_active;
    /* Prefer the process with the newer Raft state.  The other one could contradict a vote or an
     * acknowledgement that was already given under their shared member id. */
    if (a->term != b->term)
        return a->term > b->term;
    if (a->commit != b->commit)
        return a->commit > b->commit;
    if (a->started_ms != b->started_ms)
        return a->started_ms < b->started_ms;
    return a->process < b->process;
}
