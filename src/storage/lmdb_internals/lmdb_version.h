/* lmdb_version.h - the versions of LMDB whose layout this folder knows.  configure reads it too. */
#ifndef STORAGE_LMDB_INTERNALS_LMDB_VERSION_H
#define STORAGE_LMDB_INTERNALS_LMDB_VERSION_H

/* The development branches of 1.0 have the numbers 0.9.70 and 0.9.90. */
#define LMDB_IS_KNOWN(major, minor, patch) ((major) == 0 && (minor) == 9 && (patch) < 70)

_Static_assert(sizeof(void *) == 8, "Holdfast needs a 64-bit machine");

#endif
