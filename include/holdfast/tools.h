/* tools.h - the subcommands that work on files: data directories, keys, certificates.  Each takes
 * argv[0] as its own name and returns the exit status of the program. */
#ifndef HOLDFAST_TOOLS_H
#define HOLDFAST_TOOLS_H

int cert_command(int argc, char **argv);
int doctor_command(int argc, char **argv);
int etcd_import_command(int argc, char **argv);
int inspect_command(int argc, char **argv);
int keygen_command(int argc, char **argv);
int recover_command(int argc, char **argv);
int resume_command(int argc, char **argv);
int restore_command(int argc, char **argv);

#endif
