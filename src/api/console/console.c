/* console.c - GET /ui serves the web console, whose files in this folder are compiled into the
 * program.
 *
 * The console shows keys and values that other clients wrote, so its Content-Security-Policy is
 * strict.  The page may load nothing from other origins, and no other page may show it in a frame.
 * Trusted Types make the browser refuse any script that would parse a string as HTML. */
#include <api/console/console.h>

#include <api/call.h>
#include <api/problem.h>
#include <api/respond.h>
#include <api/web_file.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/http.h>

#include <string.h>

/* Browsers send no weights.  A client that does may be refusing gzip, and gets the plain file. */
static bool accepts_gzip(const struct http_request *request)
{
    const char *accepted = http_request_header(request, "Accept-Encoding");
    return accepted != NULL && strstr(accepted, "gzip") != NULL && strchr(accepted, ';') == NULL;
}

void console_get(struct call *call)
{
    struct slice path = http_request_path(call->http);
    if (slice_equal(path, slice_text("/")) || slice_equal(path, slice_text("/ui/"))) {
        /* The address is relative, because a proxy may serve the node below a path. */
        call->location = memory_strdup(path.size == 1 ? "ui" : "../ui");
        call_reply(call, 307, NULL, slice_of("", 0));
        return;
    }
    bool gzipped = accepts_gzip(call->http);
    const struct web_file *file =
        web_file_find(gzipped ? console_gzipped_files : console_files, path);
    if (file == NULL) {
        call_reject(call, ERR_NO_ROUTE, "the console is at /ui", "there is nothing at %s",
                    problem_quote(path).text);
        return;
    }
    call->nosniff = true;
    call->is_gzipped = gzipped;
    call->content_security_policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; "
        "frame-ancestors 'none'; require-trusted-types-for 'script'";
    call_reply(call, 200, file->type, file->content);
}
