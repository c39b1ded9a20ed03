/* attestation.c - encodes, signs and compares attestations. */
#include <peer/attestation.h>

#include <base/encoding/hex.h>

#include <sha256.h>

enum { FIELD_SIZE = sizeof(uint64_t), FIELDS = ATTESTATION_SIZE / FIELD_SIZE };

void attestation_encode(const struct attestation *attestation, unsigned char out[ATTESTATION_SIZE])
{
    const uint64_t fields[FIELDS] = { attestation->process,         attestation->started_ms,
                                      attestation->has_been_active, attestation->term,
                                      attestation->commit,          attestation->rival,
                                      attestation->signature };
    for (size_t i = 0; i < FIELDS; i++)
        little_endian_put(out + i * FIELD_SIZE, fields[i], FIELD_SIZE);
}

struct attestation attestation_decode(const unsigned char bytes[ATTESTATION_SIZE])
{
    uint64_t fields[FIELDS];
    for (size_t i = 0; i < FIELDS; i++)
        fields[i] = little_endian_get(bytes + i * FIELD_SIZE, FIELD_SIZE);
    return (struct attestation){ .process = fields[0],
                                 .started_ms = fields[1],
                                 .has_been_active = fields[2],
                                 .term = fields[3],
                                 .commit = fields[4],
                                 .rival = fields[5],
                                 .signature = fields[6] };
}

void attestation_format(const struct attestation *attestation, char out[ATTESTATION_TEXT_SIZE])
{
    unsigned char bytes[ATTESTATION_SIZE];
    attestation_encode(attestation, bytes);
    hex_encode(slice_of(bytes, sizeof bytes), out);
}

struct attestation attestation_parse(struct slice text)
{
    unsigned char bytes[ATTESTATION_SIZE];
    return hex_decode(text, bytes, sizeof bytes) ? attestation_decode(bytes)
                                                 : (struct attestation){ 0 };
}

/* Computes an attestation's signature: the first 8 bytes of a SHA-256 over `key` and all fields of
 * the attestation except the signature.
 *
 * src/node/identity/lost_writes.c signs its receipts with the same key.  That is safe because it
 * hashes a different number of bytes.  A receipt and an attestation therefore never give SHA-256
 * the same input, and the signature of one cannot pass for that of the other. */
static uint64_t signature_of(const struct attestation *attestation,
                             const unsigned char key[DIRECTORY_KEY_SIZE])
{
    unsigned char bytes[ATTESTATION_SIZE], digest[SHA256_DIGEST_LENGTH];
    SHA256_CTX sha256;
    attestation_encode(attestation, bytes);
    SHA256_Init(&sha256);
    SHA256_Update(&sha256, key, DIRECTORY_KEY_SIZE);
    SHA256_Update(&sha256, bytes, ATTESTATION_SIZE - sizeof attestation->signature);
    SHA256_Final(digest, &sha256);
    return little_endian_get(digest, sizeof attestation->signature);
}

void attestation_sign(struct attestation *attestation, const unsigned char key[DIRECTORY_KEY_SIZE])
{
    attestation->signature = signature_of(attestation, key);
}

bool attestation_proves_copy(const struct attestation *attestation,
                             const unsigned char key[DIRECTORY_KEY_SIZE], uint64_t own_process)
{
    /* A valid signature shows that the signer has this directory's secret key.  But this process
     * has the key too, and a faulty peer could send this process's own attestation back (a
     * reflection attack).  So the signer, `attestation->process`, must be another process. */
    bool is_reflected = attestation->process == own_process;
    return attestation->rival == own_process && !is_reflected &&
           attestation->signature == signature_of(attestation, key);
}

bool attestation_outranks(const struct attestation *a, const struct attestation *b)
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
