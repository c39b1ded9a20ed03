/* console.h - the files of console/, as the build turns them into C. */
#ifndef API_CONSOLE_CONSOLE_H
#define API_CONSOLE_CONSOLE_H

#include <stddef.h>

extern const unsigned char console_index_html[], console_console_js[], console_console_css[],
    console_icon_svg[];
extern const size_t console_index_html_size, console_console_js_size, console_console_css_size,
    console_icon_svg_size;

#endif
