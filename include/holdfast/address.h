/* address.h - parses host:port addresses. */
#ifndef HOLDFAST_ADDRESS_H
#define HOLDFAST_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>

enum { ADDRESS_WHY_MAX = 512, ADDRESS_ENTRY_MAX = 300 };

/* Splits host:port ("localhost:8001", "127.0.0.1:8001", "[::1]:8001").  False with a message
 * in `why` (ADDRESS_WHY_MAX bytes) if it is not an address; port 0 only if allowed. */
bool address_parse(const char *address, bool port_zero, char host[256], uint16_t *port, char *why);
/* A blocking socket, connected to the first address of the host that accepts, on which each call
 * waits at most `timeout_s`.  -1: *lookup is getaddrinfo's error, or 0 and errno has the reason. */
int address_connect(const char *host, const char *port, int timeout_s, int *lookup);
/* Takes the next address from a list with commas; false at its end.  An entry that does not fit
 * is cut off, and is then still too long to be valid. */
bool address_next(const char **list, char out[ADDRESS_ENTRY_MAX]);
/* 0.0.0.0 or [::], however it is written: good to listen on, but no address to connect to. */
bool address_is_any(const char *address);
/* Whether all addresses of a list are reachable only from this machine.  May block while names are
 * looked up; without `look_up` only numbers and "localhost" are recognised. */
bool address_is_loopback(const char *list, bool look_up);

#endif
