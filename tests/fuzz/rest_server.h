/* rest_server.h - the whole REST server over a real node that is its own cluster, on memory stores
 * and a clock of its own; one at a time, in this thread. */
#ifndef TESTS_FUZZ_REST_SERVER_H
#define TESTS_FUZZ_REST_SERVER_H

#include <api/api.h>

extern struct node *rest_node;
extern struct api *rest_api;
extern unsigned char rest_responses[]; /* what the client has received */
extern size_t rest_answers_size;

void rest_server_start(struct admission *admission); /* returns when the node leads */
void rest_server_stop(void);
void rest_server_turn(void);
/* Fails a loop that does not end.  After `max` turns it grants some real time, because passwords
 * are hashed on a thread. */
void rest_server_limit_turns(int turns, int max);
/* A client connects, sends the bytes, reads the responses and hangs up.  Fails unless the server
 * then ends the connection, and no request waits any more. */
void rest_server_serve(const uint8_t *data, size_t size);
/* Every response is HTTP with one-line headers; JSON is JSON to the letter, errors have their
 * members. */
void rest_server_check_responses(void);
/* An operation of the test's own, until it is done. */
void rest_server_do(struct op *op);

#endif
