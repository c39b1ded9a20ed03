/* crash_point.h - marks the points at which the crash tests kill the process.
 *
 * In production a crash point compiles to nothing.  The crash tests compile the storage sources
 * again with HOLDFAST_CRASH_POINTS, and define crash_point themselves. */
#ifndef STORAGE_CRASH_POINT_H
#define STORAGE_CRASH_POINT_H

#ifdef HOLDFAST_CRASH_POINTS
void crash_point(const char *name);
#else
#define crash_point(name) ((void)0)
#endif

#endif
