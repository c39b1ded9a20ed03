/* statemachine_checks.h - checks that the state machine can use a snapshot, a backup or a state
 * file.  Valid checksums do not prove that.  If a node installed a snapshot that the state machine
 * rejects, every later start would fail. */
#ifndef STATEMACHINE_STATEMACHINE_CHECKS_H
#define STATEMACHINE_STATEMACHINE_CHECKS_H

#include <storage/snapshot/verify.h>

/* Callbacks for verifier_init.  They check that each row decodes, and that the state loads. */
extern const struct state_checks statemachine_checks;

#endif
