/* accept.h - whether the server accepts connections. */
#ifndef HTTP_ACCEPT_H
#define HTTP_ACCEPT_H

#include "server_state.h"

void accept_pause(struct http_server *server);
/* Resumes accepting, unless a limit or a pause prevents it. */
void accept_resume(struct http_server *server);

#endif
