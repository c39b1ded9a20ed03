/* error_text.c - formats the sentence of a failure. */
#include <base/error_text.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

__attribute__((format(printf, 2, 0))) static void set(struct error_text *why, const char *format,
                                                      va_list args)
{
    char text[ERROR_TEXT_MAX] = "";
    vsnprintf(text, sizeof text, format, args);
    strcpy(why->text, text);
}

void error_text_set(struct error_text *why, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    set(why, format, args);
    va_end(args);
}

bool reject(struct error_text *why, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    set(why, format, args);
    va_end(args);
    return false;
}

void error_text_append(struct error_text *why, const char *format, ...)
{
    va_list args;
    size_t used = strlen(why->text);
    va_start(args, format);
    vsnprintf(why->text + used, ERROR_TEXT_MAX - used, format, args);
    va_end(args);
}
