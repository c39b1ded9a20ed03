/* delay_proxy.h - a TCP proxy that adds latency. */
#ifndef NET_DELAY_PROXY_H
#define NET_DELAY_PROXY_H

#include <stdint.h>

struct event_base;
struct delay;

/* The proxy forwards data to `port` of this machine, with a delay of `ms` in each direction. */
struct delay *delay_new(struct event_base *base, uint16_t port, uint32_t ms);
uint16_t delay_port(const struct delay *delay);
void delay_free(struct delay *delay);

#endif
