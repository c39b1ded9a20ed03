/* survey.h - what a push notes about a folder besides the content of its files: enough to tell
 * whether the folder has changed since, and what the keys will not carry. */
#ifndef CLI_FOLDER_SURVEY_H
#define CLI_FOLDER_SURVEY_H

#include <base/slice.h>
#include <cli/folder/listing.h>

#include <sys/stat.h>

struct survey {
    struct listing stamps; /* Each file and folder, with a value that any change of it alters. */
    struct listing hidden, executables;
};

void survey_init(struct survey *survey, const char *folder);
void survey_fini(struct survey *survey);

/* `status` must have been taken before the file or folder was read. */
void survey_add(struct survey *survey, struct slice name, const struct stat *status);
void survey_add_hidden(struct survey *survey, struct slice name);

/* Prints an error unless two surveys of a folder agree.  If they do, all that was read between them
 * was there at one moment. */
bool survey_agrees(struct survey *first, struct survey *second);
void survey_print_omissions(struct survey *survey);

#endif
