/* mark_point.c - makes a passing assertion cheap in a case that has very many of them.
 *
 * libcheck writes the position of each passing assertion to a file, only to say "after this point"
 * if the case crashes or hangs.  That system call can cost more than all the rest of a test.  So
 * tests/rules.mk lets the linker redirect those calls to this file, which passes on only a sample
 * once a case has made thousands.  The position of a failed assertion is always exact. */
#include <stdatomic.h>

enum { EXACT_MARKS = 10000, SAMPLE_EVERY = 101 };

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void __wrap__mark_point(const char *file, int line)
{
    static atomic_ulong n_marks;
    unsigned long n = atomic_fetch_add_explicit(&n_marks, 1, memory_order_relaxed);
    if (n < EXACT_MARKS || n % SAMPLE_EVERY == 0)
        __real__mark_point(file, line);
}
