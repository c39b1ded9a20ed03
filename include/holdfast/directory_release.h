/* directory_release.h - lets `holdfast recover --running` borrow the data directory of a running
 * node.
 *
 * Recovery needs the directory for itself.  But if the node is a container's main process,
 * stopping the node also kills the recovery tool.  So the tool asks the node to release the
 * directory.  The node agrees only if it has no leader, so that a working cluster is not
 * recovered by mistake.  It then closes its files, waits until the tool exits, and starts again
 * (src/server/release.h).
 *
 * The tool asks by locking one byte of the file LOCK.  The kernel drops that lock when the tool
 * exits or crashes, so no stale request is left behind. */
#ifndef HOLDFAST_DIRECTORY_RELEASE_H
#define HOLDFAST_DIRECTORY_RELEASE_H

#include <holdfast/err.h>

#include <stdbool.h>

struct data_directory;

/* Asks the node that runs in the data directory `path` to close its files, and waits up to
 * `wait_ms` for that.  The request is a file lock, which this process holds until it exits.
 *
 * Returns ERR_TIMEOUT, without setting `message`, if the node keeps the directory open.  Any other
 * error is described in `message`. */
MUST_CHECK enum err directory_request_release(const char *path, unsigned wait_ms, char *message);

/* Returns true if another process, such as `holdfast recover --running`, is asking this node to
 * close its data directory. */
bool directory_release_is_requested(const struct data_directory *directory);
/* Call this after the node has closed its data directory `path` for another process.  Returns true
 * while that process still needs the directory. */
bool directory_release_is_pending(const char *path);

#endif
