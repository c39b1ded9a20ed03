/* rb_tree.h - an addition to libbsd's red-black trees. */
#ifndef BASE_RB_TREE_H
#define BASE_RB_TREE_H

#include <bsd/sys/tree.h>

/* Defines the functions of a tree as static functions.  libbsd's RB_GENERATE_STATIC would do the
 * same, but does not compile on Linux. */
#define RB_GENERATE_PRIVATE(name, type, field, compare)                                            \
    RB_GENERATE_INTERNAL(name, type, field, compare, static __attribute__((unused)))

#endif
