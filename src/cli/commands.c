/* commands.c - the table of the commands that talk to a cluster.  Each row has, in this order: the
 * command's name, its arguments and its summary as --help shows them, the groups of flags that it
 * accepts, the minimum and maximum number of arguments, and the function that runs it. */
#include <cli/commands.h>

#include <base/limits.h>
#include <cli/session/client_flags.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>

const struct client_command client_commands[] = {
    { "get", "KEY", "print the value of a key", FLAG_READ | FLAG_AT | FLAG_RAW | FLAG_PERCENT, 1, 1,
      .run = client_get },
    { "put", "KEY VALUE|-",
      "set the value of a key; with - as the value, read it from standard input",
      FLAG_WRITE | FLAG_CONDITION | FLAG_PERCENT | FLAG_PUT, 2, 2, .run = client_put },
    { "touch", "KEY --ttl=DURATION", "restart a key's time to live, or give it one",
      FLAG_WRITE | FLAG_CONDITION | FLAG_PERCENT | FLAG_TOUCH, 1, 1, .run = client_touch },
    { "delete", "KEY | --prefix=PREFIX | --all", "delete a key, or all keys with a prefix",
      FLAG_WRITE | FLAG_CONDITION | FLAG_PERCENT | FLAG_PREFIX | FLAG_ALL | FLAG_DRY_RUN, 0, 1,
      .run = client_delete },
    { "list", "[PREFIX]", "list keys and values in order",
      FLAG_READ | FLAG_AT | FLAG_RANGE | FLAG_PERCENT | FLAG_PREFIX, 0, 1, .run = client_list },
    { "usage", "[PREFIX]", "show the prefixes with the most bytes and keys",
      FLAG_READ | FLAG_START | FLAG_PERCENT | FLAG_PREFIX, 0, 1, .run = client_usage },
    { "history", "KEY | --prefix=PREFIX", "print the past changes of keys, newest first",
      FLAG_READ | FLAG_HISTORY | FLAG_PERCENT | FLAG_PREFIX, 0, 1, .run = client_history },
    { "revert", "KEY | --prefix=PREFIX | --all --to=WHEN | --undo=REVISION",
      "restore keys to an earlier revision or time, or undo one revision",
      FLAG_TO | FLAG_CONFIRM | FLAG_REVERT | FLAG_PERCENT | FLAG_PREFIX | FLAG_ALL, 0, 1,
      .run = client_revert },
    { "compact", "--to=WHEN", "discard the history of keys up to a revision or time",
      FLAG_TO | FLAG_CONFIRM, 0, 0, .run = client_compact },
    { "batch",
      "[set KEY VALUE | get KEY | delete KEY | delete-prefix PREFIX | delete-all | "
      "add KEY NUMBER [min=N] [max=N] | list PREFIX [match=PATTERN] [delimiter=TEXT] [limit=N] | "
      "append PREFIX VALUE | "
      "pop PREFIX [to=CLAIMS ttl=DURATION] | touch KEY ttl=DURATION]...",
      "apply several operations atomically, from arguments or standard input",
      FLAG_WRITE | FLAG_WAIT | FLAG_PERCENT | FLAG_FILE, 0, WORDS_MAX, .run = client_batch,
      .examples = "  holdfast batch set a 1 set b 2 delete c\n"
                  "  holdfast batch add visits 1 get a" },
    { "txn", "[if COMPARISON...] [then OPERATION...] [else OPERATION...]",
      "compare keys, then atomically apply one of two lists of operations",
      FLAG_WRITE | FLAG_WAIT | FLAG_PERCENT | FLAG_FILE, 0, WORDS_MAX, .run = client_txn,
      .examples = "  holdfast txn if owner absent then set owner alice else get owner\n"
                  "  holdfast txn if owner value = alice then delete owner\n"
                  "  holdfast txn if slots/ count lt 3 then append slots/ alice ttl=30s" },
    { "lease", "[list | grant TIME | keepalive LEASE | revoke LEASE]",
      "list, grant, renew or revoke leases, which make keys expire", 0, 0, 2, .run = client_lease },
    { "lock", "NAME [-- COMMAND [ARG...]]",
      "hold a lock while a command runs, or until interrupted", FLAG_LOCK, 1, WORDS_MAX,
      .run = client_lock },
    { "watch", "[PREFIX]", "print changes to keys as they happen",
      FLAG_PERCENT | FLAG_PREFIX | FLAG_WATCH, 0, 1, .run = client_watch },
    { "status", "", "print the status of each node", 0, 0, 0, .run = client_status },
    { "health", "", "print whether the cluster serves reads and writes", 0, 0, 0,
      .run = client_health },
    { "stats", "", "print counters and latencies of a node", 0, 0, 0, .run = client_stats },
    { "info", "", "print the leader, the term and the members", 0, 0, 0, .run = client_info },
    { "member",
      "[list | add HOST:RAFTPORT | remove MEMBER... | promote MEMBER | replace MEMBER BY]",
      "list or change the members of the cluster", FLAG_MEMBER, 0, 1 + MEMBERS_MAX,
      .run = client_member },
    { "leader", "transfer [MEMBER]", "transfer leadership to another member", 0, 1, 2,
      .run = client_leader },
    { "upgrade", "[status | finalize]", "show the progress of a rolling upgrade, or finalize it",
      FLAG_CONFIRM, 0, 1, .run = client_upgrade },
    { "reload", "", "make all nodes reload their options, certificates and keys", 0, 0, 0,
      .run = client_reload },
    { "role", "[list | show ROLE | set ROLE PERMISSION... | delete ROLE]",
      "list or change roles and their permissions", 0, 0, ROLE_PERMISSIONS_MAX + 2,
      .run = client_role },
    { "token", "[list | create NAME | delete NAME]",
      "list, create or delete the tokens that authenticate clients", FLAG_TOKEN, 0, 2,
      .run = client_token },
    { "whoami", "", "print your identity and permissions", 0, 0, 0, .run = client_whoami },
    { "backup", "FILE | DIRECTORY --keep=N | DIRECTORY --follow",
      "write a verified copy of all data to a file, or to standard output (-)",
      FLAG_READ | FLAG_AT | FLAG_BACKUP, 1, 1, .run = client_backup,
      .extra_exit_status = " 65  the backup in --from is damaged" },
    { "export", "[PREFIX]", "write keys and values to standard output, as lines of JSON",
      FLAG_READ | FLAG_PREFIX | FLAG_PERCENT | FLAG_AT | FLAG_EXPORT, 0, 1, .run = client_export,
      .extra_exit_status = " 65  the backup is damaged" },
    { "import", "FILE", "verify an export from a file or standard input (-), then write its keys",
      FLAG_IMPORT, 1, 1, .run = client_import,
      .extra_exit_status = " 65  the file is damaged or incomplete" },
    { "defrag", "", "return free space to the file system, one node at a time", 0, 0, 0,
      .run = client_defrag },
    { "bench", "", "measure the throughput and latency of the cluster", FLAG_PERCENT | FLAG_BENCH,
      0, 0, .run = client_bench },
    { "shell", "", "start an interactive session", FLAG_PERCENT, 0, 0, .run = client_shell },
    { .name = NULL },
};
