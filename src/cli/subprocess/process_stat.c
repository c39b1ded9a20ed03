/* process_stat.c - parses a line of the form "pid (name) state parent ...". */
#include <cli/subprocess/process_stat.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

uint64_t process_stat(pid_t pid, enum process_field field)
{
    char text[2048];
    snprintf(text, sizeof text, "/proc/%ld/stat", (long)pid);
    FILE *file = fopen(text, "re");
    if (file == NULL)
        return 0;
    size_t size = fread(text, 1, sizeof text - 1, file);
    text[size] = '\0';
    fclose(file);
    /* The name, which is field 2, may itself contain spaces and parentheses. */
    const char *at = strrchr(text, ')');
    for (int i = 2; at != NULL && i < (int)field; i++)
        at = strchr(at + 1, ' ');
    return at == NULL ? 0 : strtoull(at, NULL, 10);
}
