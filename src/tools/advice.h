/* advice.h - the advice of the table of situations, as an argument for a message. */
#ifndef TOOLS_ADVICE_H
#define TOOLS_ADVICE_H

#include <node/situation.h>

enum { SITUATION_ADVICE_MAX = 16 * 1024 };

/* The further arguments are members of struct blanks.  The text lasts until the end of the
 * enclosing block. */
#define ADVICE(situation, ...) \
    situation_append_advice((char[SITUATION_ADVICE_MAX]){ "" }, SITUATION_ADVICE_MAX, situation, \
                            (struct blanks){ __VA_ARGS__ })

#endif
