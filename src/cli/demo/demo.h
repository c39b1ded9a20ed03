/* demo.h - `holdfast demo`, which runs a cluster on this machine. */
#ifndef CLI_DEMO_DEMO_H
#define CLI_DEMO_DEMO_H

/* Runs the demo cluster until Ctrl-C.  With --tour, shows a scripted failover instead, and stops.
 * Returns the exit status. */
int demo_command(int argc, char **argv);

#endif
