/* demo_tour.h - the scripted failover of `holdfast demo --tour`. */
#ifndef CLI_DEMO_DEMO_TOUR_H
#define CLI_DEMO_DEMO_TOUR_H

#include <stdbool.h>

struct demo;

/* Runs `holdfast demo --tour`, which kills the leader and shows step by step that no write is lost.
 * Returns true if every step succeeded. */
bool demo_tour(struct demo *demo);

#endif
