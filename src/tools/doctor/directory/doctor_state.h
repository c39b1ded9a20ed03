/* doctor_state.h - checks a node's state for `holdfast doctor --data-dir`. */
#ifndef TOOLS_DOCTOR_DIRECTORY_DOCTOR_STATE_H
#define TOOLS_DOCTOR_DIRECTORY_DOCTOR_STATE_H

#include <tools/doctor/directory/directory_check.h>

/* Verifies every row and the state's digest, and reports the damage.  Does nothing if the state
 * could not be opened. */
void doctor_check_state(struct directory_check *directory);

#endif
