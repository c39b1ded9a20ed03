/* doctor_bundle.h - writes the file of `holdfast doctor --bundle`: one JSON document for a bug
 * report, with the findings and the status of each node. */
#ifndef TOOLS_DOCTOR_CLUSTER_DOCTOR_BUNDLE_H
#define TOOLS_DOCTOR_CLUSTER_DOCTOR_BUNDLE_H

#include <base/encoding/json.h>
#include <holdfast/client.h>
#include <tools/doctor/cluster/observed_cluster.h>

#include <stdio.h>

struct bundle {
    const char *path;
    FILE *file;
    struct json json;
};

/* Creates the file, which must not exist yet, and opens the array "findings" in bundle->json.
 * Prints an error and returns false on failure. */
bool bundle_open(struct bundle *bundle, const char *path);
/* Closes the JSON array "findings", and opens the array "nodes".  Fills it with each node's
 * responses to GET /status, /health, /stats and similar requests. */
void bundle_add_nodes(struct json *bundle, struct holdfast *db,
                      const struct observed_cluster *cluster);
/* Writes the document to the file, and closes it.  Prints an error and returns false on failure. */
bool bundle_close(struct bundle *bundle);

#endif
