/* etcd_settings.h - advice on the settings of etcd's server.  None of them is ever applied. */
#ifndef HOLDFAST_ETCD_SETTINGS_H
#define HOLDFAST_ETCD_SETTINGS_H

#include <stdbool.h>

/* What to do instead of "cert-file" or "ETCD_CERT_FILE", which may be followed by "=VALUE".  NULL
 * if the setting is unknown. */
const char *etcd_settings_advice(const char *setting);

/* Prints a line for each of etcd's flags, if there is one that only etcd has.  False otherwise. */
bool etcd_settings_explain_flags(int argc, char **argv);

/* Logs a warning for each of etcd's settings in the environment. */
void etcd_settings_warn_of_variables(void);

#endif
