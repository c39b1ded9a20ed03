/* quorum.c - finds the highest value that a majority has reached, by sorting the values in
 * descending order.  There are so few values that an insertion sort is enough. */
#include <raft/quorum.h>

#include <base/panic.h>

uint32_t quorum_size(uint32_t n)
{
    return n / 2 + 1;
}

uint64_t quorum_reached(const uint64_t *values, uint32_t n)
{
    ASSERT(n >= 1 && n <= QUORUM_VALUES_MAX);
    uint64_t falling[QUORUM_VALUES_MAX];
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = i;
        while (at > 0 && falling[at - 1] < values[i]) {
            falling[at] = falling[at - 1];
            at--;
        }
        falling[at] = values[i];
    }
    return falling[quorum_size(n) - 1];
}

uint64_t quorum_of_all(const uint64_t *values, uint32_t n)
{
    uint64_t lowest = values[0];
    for (uint32_t i = 1; i < n; i++)
        lowest = values[i] < lowest ? values[i] : lowest;
    return lowest;
}
