/* delay_proxy.h - a TCP proxy that adds latency. */
#ifndef NET_DELAY_PROXY_H
#define NET_DELAY_PROXY_H

#include <stdint.h>

struct event_base;
struct delay;

/* What comes to its port goes on to `port` of this machine `ms` later, and what comes back as well.
 */
struct delay *delay_new(struct event_base *base, uint16_t port, uint32_t ms);
uint16_t delay_port(const struct delay *delay);
void delay_free(struct delay *delay);

#endif
