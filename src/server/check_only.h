/* check_only.h - `holdfast server --check`: finds out whether a node would start. */
#ifndef SERVER_CHECK_ONLY_H
#define SERVER_CHECK_ONLY_H

struct options;

/* Prints why a start would fail, or else its warnings.  Returns the exit status. */
int check_only(const struct options *options);

#endif
