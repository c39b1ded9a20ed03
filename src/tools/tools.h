/* tools.h - the entry points of the operator's subcommands, such as `holdfast doctor`.  Each
 * function is called like main, with the subcommand's name in argv[0], and returns the program's
 * exit status. */
#ifndef TOOLS_TOOLS_H
#define TOOLS_TOOLS_H

int cert_command(int argc, char **argv);
int doctor_command(int argc, char **argv);
int etcd_import_command(int argc, char **argv);
int inspect_command(int argc, char **argv);
int keygen_command(int argc, char **argv);
int recover_command(int argc, char **argv);
int resume_command(int argc, char **argv);
int restore_command(int argc, char **argv);

#endif
