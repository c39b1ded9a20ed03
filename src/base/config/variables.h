/* variables.h - the environment variables that stand for flags, such as HOLDFAST_DATA_DIR for
 * --data-dir.  The libraries for Python and JavaScript repeat the rule of variables_check_names. */
#ifndef BASE_CONFIG_VARIABLES_H
#define BASE_CONFIG_VARIABLES_H

#include <base/config/flags.h>
#include <base/error_text.h>

#define VARIABLE_PREFIX "HOLDFAST_"
enum { VARIABLE_MAX = 64 };

void variables_name_of(const struct flag *flag, char out[VARIABLE_MAX]);

/* Refuses a variable with our prefix that is a near miss of the variable of one of `flags`, unless
 * that is set too.  A near miss differs in case, dashes and underscores, in an ending such as
 * _FILE, or by one typing error if the name has at least five letters.
 *
 * Other unknown names may belong to another command, or come from Kubernetes, which defines
 * variables for a Service named holdfast. */
bool variables_check_names(const struct flag *flags, struct error_text *why);

#endif
