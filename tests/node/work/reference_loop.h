/* reference_loop.h - converts processor time into units of work, on whatever machine runs the test.
 *
 * A unit is defined by what it can do, not by a time: a search in a table is 16 units.  So the
 * reference loop does such searches, with none of the product's code, and takes their time. */
#ifndef TESTS_WORK_REFERENCE_LOOP_H
#define TESTS_WORK_REFERENCE_LOOP_H

#include <stdint.h>

/* The processor time of the calling thread.  It stands still while other programs run. */
uint64_t thread_time_ns(void);
/* The time that a unit of work should take right now.  Measuring it takes about 0.1 ms. */
double reference_unit_ns(void);
/* NULL if times in this build can be compared with the reference loop, or else the reason. */
const char *reference_unfit_reason(void);

#endif
