/* console.c - GET /ui serves the web console, whose files in this folder are compiled into the
 * program.
 *
 * The console shows keys and values that other clients wrote, so its Content-Security-Policy is
 * strict.  The page may load nothing from other origins, and no other page may show it in a frame.
 * Trusted Types make the browser refuse any script that would parse a string as HTML. */
#include <api/console/console.h>

#include <api/api.h>
#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>

/* Lists the console's JavaScript modules.  Add a new module here and to CONSOLE_FILES in
 * src/api/include.am. */
#define CONSOLE_MODULES(X)                                                                         \
    X(access)                                                                                      \
    X(api) X(bytes) X(charts) X(cluster) X(console) X(diff) X(dom) X(editor) X(history)            \
        X(key_details) X(key_list) X(leases) X(form) X(identities) X(roles) X(search) X(usage)     \
            X(deleted) X(undo) X(value) X(write)

#define CONSOLE_DECLARE_MODULE(name)                                                               \
    extern const unsigned char console_##name##_js[];                                              \
    extern const size_t console_##name##_js_size;

CONSOLE_MODULES(CONSOLE_DECLARE_MODULE)
extern const unsigned char console_index_html[], console_console_css[], console_icon_svg[];
extern const size_t console_index_html_size, console_console_css_size, console_icon_svg_size;

#define MODULE(name)                                                                               \
    { "/ui/" #name ".js", "text/javascript; charset=utf-8", console_##name##_js,                   \
      &console_##name##_js_size },

static const struct web_file files[] = {
    { "/ui", "text/html; charset=utf-8", console_index_html, &console_index_html_size },
    { "/ui/console.css", "text/css; charset=utf-8", console_console_css,
      &console_console_css_size },
    { "/ui/icon.svg", "image/svg+xml", console_icon_svg, &console_icon_svg_size },
    CONSOLE_MODULES(MODULE)
};

const struct web_file *api_console_file(struct slice path)
{
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (slice_equal(path, slice_text(files[i].path)))
            return &files[i];
    return NULL;
}

void console_get(struct call *call)
{
    struct slice path = http_request_path(call->http);
    if (slice_equal(path, slice_text("/")) || slice_equal(path, slice_text("/ui/"))) {
        call->location = memory_strdup("/ui");
        call_reply(call, 307, NULL, slice_of("", 0));
        return;
    }
    const struct web_file *file = api_console_file(path);
    if (file == NULL) {
        call_reject(call, ERR_NO_ROUTE, "the console is at /ui", "there is nothing at %s",
                    problem_quote(path).text);
        return;
    }
    call->nosniff = true;
    call->content_security_policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; "
        "frame-ancestors 'none'; require-trusted-types-for 'script'";
    call_reply(call, 200, file->type, slice_of(file->data, *file->size));
}
