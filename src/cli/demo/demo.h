/* demo.h - `holdfast demo`, which runs a cluster on this machine. */
#ifndef CLI_DEMO_DEMO_H
#define CLI_DEMO_DEMO_H

/* Runs the demo until Ctrl-C or the end of its tour, and returns the exit status. */
int demo_command(int argc, char **argv);

#endif
