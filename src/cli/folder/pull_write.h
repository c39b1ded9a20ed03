/* pull_write.h - applies the differences of a pull to its folder. */
#ifndef CLI_FOLDER_PULL_WRITE_H
#define CLI_FOLDER_PULL_WRITE_H

#include <cli/folder/comparison.h>
#include <cli/folder/pull_record.h>

#include <sys/types.h>

/* `root` is the open folder, and `permissions` the flag's value, or 0.  Also updates the record if
 * there are no differences.  Prints its errors, and returns an exit status. */
int pull_write(const struct comparison *comparison, int root, struct pull_record *record,
               mode_t permissions);

#endif
