/* kv_model_space.h - the model's rules for the quota and the charge limit. */
#ifndef HOLDFAST_TESTS_KV_MODEL_SPACE_H
#define HOLDFAST_TESTS_KV_MODEL_SPACE_H

#include "kv_model.h"

#include <base/arithmetic.h>
#include <storage/row_charge.h>
#include <storage/storage.h>
#include <wire/command/command_idempotency.h>

/* The model's totals before one operation of a program. */
struct model_totals {
    uint64_t charged, data_bytes;
};

/* How far a claim may exceed the charge limit: 1 MiB, and one small stored result for each key. */
static inline uint64_t model_claim_overdraft(const struct model *model)
{
    uint64_t result = state_row_charge(TABLE_IDEMPOTENCY, IDEMPOTENCY_ROW_KEY_MAX, 128);
    return (1 << 20) + min_u64(model_count(model, model->revision) * result, 6 << 20);
}

/* Whether the operation that the model has just carried out must be refused.  `program_data_bytes`
 * is the size of the data before the whole program.  A `quota` of 0 is no quota. */
static inline bool model_lacks_space(const struct model *model, const struct kv_op *op,
                                     struct model_totals before, uint64_t program_data_bytes,
                                     uint64_t quota)
{
    bool is_claim = op->type == KV_POP;
    bool data_grew = model->data_bytes > max_u64(before.data_bytes, program_data_bytes);
    if (quota > 0 && data_grew &&
        saturating_sub(model->data_bytes, quota) > (is_claim ? 256 * 1024u : 0))
        return true;
    return model->charged > before.charged && saturating_sub(model->charged, model->charge_limit) >
                                                  (is_claim ? model_claim_overdraft(model) : 0);
}

#endif
