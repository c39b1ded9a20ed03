/* console.h - the handler of GET /ui, which serves the files of the web console. */
#ifndef API_CONSOLE_CONSOLE_H
#define API_CONSOLE_CONSOLE_H

struct call;

void console_get(struct call *call);

#endif
