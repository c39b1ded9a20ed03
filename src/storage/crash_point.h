/* crash_point.h - places where a crash is interesting.
 *
 * In the product a step is nothing.  The crash tests compile the storage sources a second
 * time with HOLDFAST_CRASH_POINTS and bring a crash_point of their own, which counts and
 * kills. */
#ifndef STORAGE_CRASH_POINT_H
#define STORAGE_CRASH_POINT_H

#ifdef HOLDFAST_CRASH_POINTS
void crash_point(const char *name);
#else
#define crash_point(name) ((void)0)
#endif

#endif
