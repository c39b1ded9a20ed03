/* console.h - the files of console/, as the build turns them into C. */
#ifndef API_CONSOLE_CONSOLE_H
#define API_CONSOLE_CONSOLE_H

#include <stddef.h>

/* The JavaScript modules.  A new one also goes into CONSOLE_FILES in src/api/include.am. */
#define CONSOLE_MODULES(X)                                                                         \
    X(access) X(api) X(bytes) X(charts) X(cluster) X(console) X(diff) X(dom) X(editor) X(history)  \
    X(key_details) X(key_list) X(leases) X(form) X(identities) X(roles) X(search) X(usage)

#define CONSOLE_DECLARE_MODULE(name)                                                               \
    extern const unsigned char console_##name##_js[];                                              \
    extern const size_t console_##name##_js_size;

CONSOLE_MODULES(CONSOLE_DECLARE_MODULE)
extern const unsigned char console_index_html[], console_console_css[], console_icon_svg[];
extern const size_t console_index_html_size, console_console_css_size, console_icon_svg_size;

#endif
