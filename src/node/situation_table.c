/* situation_table.c - what each situation means, and what the operator is to do (situation.h).
 *
 * No advice deletes data.  After a change to a row with a name, run
 * tests/lint/generated_pages.py --fix, which copies those rows into the manual. */
#include <base/log.h>
#include <node/situation.h>

#define OTHER_IS_GONE "the other cluster no longer answers"
#define SECOND_IS_GONE "the second cluster is no longer in contact with this node"
#define DATA_MATCHES "this node's data matches the majority's; serving again"
#define JOIN_FLAG "`--join={JOIN}` instead of --peers"
#define SAME_BACKUP "restore the same backup there too: holdfast restore FILE, then its flags"
#define KEEP_EARLIER                                                                               \
    "; to keep the earlier cluster, start the restored nodes with their old data "                 \
    "directories instead"
#define RESUME_ONE                                                                                 \
    "stop one member of the old one, run holdfast resume with its flags, and start it again, so "  \
    "that fencing tokens keep growing"
#define COMPARE                                                                                    \
    "; compare `holdfast export --endpoints={OTHER_URL}` with `holdfast export "                   \
    "--endpoints={URL}`, and copy what it lacks; only then let the nodes of the other join it"
#define WITHOUT_FOUNDERS                                                                           \
    "start the missing members; if they have never run and cannot start now, stop the nodes; "     \
    "on {JOIN} "
#define WITHOUT_FOUNDERS_LABEL                                                                     \
    "if the missing members have never run and cannot start now, stop the running nodes, and run " \
    "on each the command that it logged last; only one may begin without --join"

/* clang-format off */
const struct situation_row SITUATIONS[N_SITUATIONS] = {
    /* ---- a running node */

    [SITUATION_FENCED] = {
        "fenced", MODE_FENCED | MODE_ABSTAINS, .alarm = "split", .end = OTHER_IS_GONE,
        .sentence = "this node is fenced: it keeps its data, but neither votes nor serves clients, "
                    "because it had no stable leader and found a cluster that was recovered or "
                    "restored from its own",
        .advice = "to keep the newer cluster, stop each fenced node, move its data directory "
                  "aside, and start it with --join={ADDRESS} instead of --peers; to go back to the "
                  "old cluster, which lacks the newer one's writes, stop all nodes of the newer "
                  "one and move their data directories aside, then stop each fenced node, run "
                  "holdfast resume with its flags, and start it again, before or with any other "
                  "stopped members; each fenced node's log has both commands",
        .commands = {
            { "to set this node's data aside and join the newer cluster, stop it and run this",
              DATA_ASIDE, START_JOIN },
            { "to continue with the old cluster instead, stop all nodes of the newer one, move "
              "their data aside, stop this node, run this, and start this node again",
              DATA_RESUME, START_NOT } } },
    [SITUATION_STATE_DIFFERS] = {
        "state_differs", .alarm = "state_differs", .end = DATA_MATCHES,
        .sentence = "this node's data differs from the majority's: it serves no clients",
        .advice = "stop it, move its data directory aside, and start it with --join and --replace; "
                  "keep that directory: if the other nodes were rolled back, only this directory "
                  "has the latest writes" },
    [SITUATION_STATE_UNDECIDED] = {
        "state_undecided", .alarm = "state_undecided", .end = DATA_MATCHES,
        .sentence = "the members hold different data and none has a majority: this node serves no "
                    "clients",
        .advice = "start all members, so that a majority can decide; if the others serve, keep a "
                  "copy of this data directory, and follow holdfast doctor; if all are running and "
                  "none serves, run holdfast recover on the one whose data is right, which gives "
                  "up the others' data" },
    [SITUATION_CONTRADICTED] = {
        "contradicted", MODE_CONTRADICTED,
        .sentence = "a majority follows a leader with another history: this node neither votes nor "
                    "leads",
        .advice = "keep a copy of its data directory, which may have the only copy of some "
                  "writes" },
    [SITUATION_DISPUTED] = {
        "disputed", MODE_DISPUTED,
        .end = "no other cluster lists this node any more; it serves clients again",
        .sentence = "another cluster lists this node with another data directory; this node keeps "
                    "its data, and serves no clients while that lasts",
        .advice = "this node may have lost its disk, and founded a second cluster; run holdfast "
                  "doctor now, with the nodes of both clusters: after ten seconds without contact "
                  "with the other cluster, this node serves its own data again" },
    [SITUATION_TAKEN_OVER] = {
        "taken_over", .alarm = "split", .end = OTHER_IS_GONE,
        .sentence = "a newer cluster has taken over from this one, and may accept other writes",
        .advice = "send all clients to the newer cluster, and save the old one's keys with "
                  "`holdfast export --only-endpoints --endpoints={URL}`; then stop all members of "
                  "the old one, move their data directories aside, and start each with "
                  "--join={ADDRESS} instead of --peers; only if the take-over was a mistake, stop "
                  "the newer cluster instead, and move its data aside, which gives up its writes; "
                  "then " RESUME_ONE },
    [SITUATION_SUPERSEDED] = {
        "superseded", .alarm = "split", .end = OTHER_IS_GONE,
        .sentence = "a cluster that was recovered or restored from this one runs at a voter's "
                    "address, and may accept other writes",
        .advice = "send all clients to one of them; to keep the old one, which gives up the newer "
                  "one's writes, stop the node at {ADDRESS}, run `holdfast member remove {ADDRESS} "
                  "--endpoints={URL}`, then " RESUME_ONE "; to keep the newer one, stop all "
                  "members of the old one, and join them to the newer cluster" },
    [SITUATION_SURVIVOR] = {
        "survivor", .alarm = "split", .end = SECOND_IS_GONE,
        .sentence = "another cluster serves at a voter's address, without this node's data",
        .advice = "keep this node's data directory, and run holdfast doctor" },
    [SITUATION_DISPLACING] = {
        "displacing", .alarm = "split", .end = SECOND_IS_GONE,
        .sentence = "a member of an earlier cluster counts this node's address as a voter; this "
                    "cluster may lack the earlier one's data",
        .advice = "stop the clients, and run holdfast doctor" },
    [SITUATION_SUCCESSOR] = {
        "successor", .alarm = "split", .level = LOG_LEVEL_WARN, .end = OTHER_IS_GONE,
        .sentence = "a node of another cluster, such as the one before a recovery or restore, "
                    "counts this node as its member; if that cluster has a leader, two clusters "
                    "accept writes",
        .advice = "if this node is a test copy, stop it; otherwise run holdfast doctor with that "
                  "node's HTTP address among the --endpoints; send all clients to one cluster, and "
                  "stop all members of the other" },
    [SITUATION_ABSTAINING] = {
        "abstaining", MODE_ABSTAINS, .level = LOG_LEVEL_INFO,
        .sentence = "this node has met a newer cluster, and does not vote until its own "
                    "cluster has a stable leader",
        .advice = "wait: this node will either vote again or fence itself" },
    [SITUATION_DUPLICATED] = {
        "duplicated", MODE_DUPLICATED, .level = LOG_LEVEL_INFO,
        .sentence = "a voter is connected to another process that has this node's id",
        .advice = "that is harmless for some seconds after a crash; otherwise find the cloned "
                  "machine, and stop its node" },
    [SITUATION_LISTENING] = {
        "listening", MODE_LISTENING, .level = LOG_LEVEL_INFO,
        .sentence = "waiting before founding a new cluster: if this node has lost its data, the "
                    "members of its former cluster will call it",
        .advice = "if the wait does not end, this node's log names the node that keeps calling" },

    /* ---- a node that cannot start, or cannot enter its cluster */

    [SITUATION_REFUSED] = { .commands = {
        { "unless this member runs elsewhere, run this to rejoin the cluster",
          DATA_ASIDE, START_REPLACE } } },
    [SITUATION_REMOVED] = { .level = LOG_LEVEL_WARN, .commands = {
        { "to become a member again", DATA_ASIDE, START_JOIN } } },
    [SITUATION_STAYS_OUT] = { .level = LOG_LEVEL_WARN, .commands = {
        { "to bring this node back, restart it on a new volume, or after running this",
          DATA_ASIDE, START_NOT } } },
    [SITUATION_IN_KUBERNETES] = {
        .sentence = "to rejoin the cluster, restart this node on a new volume, and keep the old "
                    "one",
        .advice = "kubectl patch pv $(kubectl get pvc/data-{NODE} -o jsonpath={.spec.volumeName}) "
                  "-p 'spec: {persistentVolumeReclaimPolicy: Retain}' && kubectl delete "
                  "pvc/data-{NODE} pod/{NODE}" },
    [SITUATION_DAMAGED_WITNESS] = {
        .advice = "stop the witness, run {ASIDE}, and start it with `--witness --join={JOIN} "
                  "--replace={NODE}` instead of --peers",
        .commands = { { "run this to replace the witness", DATA_ASIDE, START_REPLACE } } },
    [SITUATION_DAMAGED_MEMBER] = {
        .advice = "if the other members have a leader, stop the node, run {ASIDE}, and start it "
                  "with `--join={JOIN} --replace={NODE}` instead of --peers; if the majority is "
                  "lost for good, run {RECOVER} to see what can be saved",
        .commands = {
            { "if the other members have a leader, run this to fetch the data from them",
              DATA_ASIDE, START_REPLACE },
            { "if the majority is lost for good, run this to see what can be saved here",
              DATA_RECOVER, START_NOT } } },
    [SITUATION_DAMAGED_ONLY_COPY] = {
        .advice = "this node has the only copy of the data: stop it, and run {RECOVER} to see what "
                  "can be saved",
        .commands = {
            { "this node has the only copy of the data; run this to see what can be saved",
              DATA_RECOVER, START_NOT } } },
    [SITUATION_LOST_DIRECTORY] = { .commands = {
        { "if this node was a member, and the others have a leader, run this to fetch the data "
          "from them", DATA_KEEP, START_REPLACE } } },
    [SITUATION_FORMER_DATA] = {
        .sentence = "only to give up the earlier data and create an empty cluster, run this and "
                    "start the node again" },
    [SITUATION_OTHER_KIND] = { .commands = {
        { "to replace this member by one of the other kind while the others have a leader, run "
          "this", DATA_ASIDE, START_REPLACE } } },
    [SITUATION_MOVED] = {
        .advice = "if it has moved there, start it with --join={JOIN} instead of --peers" },
    [SITUATION_ALONE] = { .level = LOG_LEVEL_WARN, .commands = {
        { "this node ignores --join and --peers: it is the only member of its own cluster; to add "
          "the others to it, start them with its raft address in --join instead of --peers; to "
          "join them and set its data aside, stop it and run this", DATA_ASIDE, START_JOIN } } },
    [SITUATION_FOUNDERS_MISSING] = { .level = LOG_LEVEL_INFO,
        .advice = WITHOUT_FOUNDERS "start with `--peers={JOIN}`; on the others, now or later, "
                  "start with " JOIN_FLAG "; each node's log has its whole command",
        .commands = { { WITHOUT_FOUNDERS_LABEL, DATA_KEEP, START_AT_FOUNDER } } },
    [SITUATION_RESTORED_FOUNDERS_MISSING] = { .level = LOG_LEVEL_INFO,
        .advice = WITHOUT_FOUNDERS "run `holdfast recover --from-cluster={CLUSTER}` with its flags "
                  "and start with `--peers={JOIN}`; on the others, now or later, move the data "
                  "directory aside and start with " JOIN_FLAG "; each node's log has its whole "
                  "command",
        .commands = { { WITHOUT_FOUNDERS_LABEL, DATA_UNRESTORE, START_AT_FOUNDER } } },
    [SITUATION_STARTED_LATE] = {
        .advice = "some run in another cluster; if it has a leader, each waiting node's log has "
                  "the command to join it",
        .commands = {
            { "another member has begun a cluster without this node; to join it, stop this node "
              "and run this", DATA_ASIDE, START_JOIN } } },
    [SITUATION_MANY_WITNESSES] = {
        .sentence = "a cluster has at most one witness",
        .advice = "on all witnesses but one, move the data directory aside and start without "
                  "--witness" },
    [SITUATION_OTHER_SECURITY] = {
        .sentence = "not founding a cluster while a node with other security settings calls: its "
                    "cluster may have this address already",
        .advice = "stop this node, move its still empty data directory aside, and start it with "
                  "the caller's --auth, --insecure, and cluster key or peer certificates; if the "
                  "caller's are wrong, correct or stop the caller" },

    /* ---- a caller from another cluster */

    [SITUATION_CALLER_IS_FORMER] = {
        .sentence = "refused a member of the old cluster, which this node left with holdfast "
                    "recover",
        .advice = "if this node is a test copy, stop it, because it has a member's address; "
                  "otherwise, if the old majority is lost for good, move that member's data "
                  "directory aside and start it with --join={JOIN}" },
    [SITUATION_CALLER_MAY_JOIN] = {
        .advice = "it can join with an empty data directory and --join={JOIN} instead of --peers" },
    [SITUATION_CALLER_IS_UNRESTORED] = {
        .advice = "this cluster started from a backup: the refused node must restore the same file "
                  "too, into an empty data directory (holdfast restore FILE, then its flags); a "
                  "witness needs only an empty data directory" },

    /* ---- what only doctor sees.  It composes the finding from what it has observed. */

    [SITUATION_TWO_CLUSTERS] = { .advice = "send all clients to one of them" COMPARE },
    /* Neither terms nor revisions say which cluster has the writes that matter. */
    [SITUATION_TWO_AFTER_RECOVERY] = {
        .advice = "send all clients to one of them: the newer one after a deliberate switch, or "
                  "the old one after a mistaken recovery" COMPARE },
    [SITUATION_TWO_AFTER_TAKE_OVER] = {
        .advice = "send all clients to the newer one, which has taken over" COMPARE },
    [SITUATION_TWO_AFTER_WIPE] = {
        .advice = "send all clients to the earlier cluster, and save what was written to the new "
                  "cluster with {EXPORT}; then stop all nodes of the new cluster, and start each "
                  "with its data directory moved aside, --replace with its name, and " JOIN_FLAG
                  "; if that address was given away on purpose, remove its member from the earlier "
                  "cluster instead" },
    [SITUATION_DISPLACED_DATA] = {
        .advice = "stop the clients, keep the survivors' directories, and save what was written to "
                  "the new cluster with {EXPORT}; if the new cluster's nodes still have their "
                  "earlier directories, restart them with those, which loses nothing; otherwise "
                  "start any other survivors and ask doctor again, then stop all nodes of both "
                  "clusters, and on {NODE} alone run {RECOVER}, which gives up the writes that it "
                  "never received; start it, and then each other node with its data directory "
                  "moved aside and " JOIN_FLAG "; if the new cluster is intended, join the "
                  "survivors to it in that way instead; a backup may have more: before it asks you "
                  "to confirm, recover prints the command that compares them" },
    [SITUATION_DISPLACED_WITNESS] = {
        .advice = "if the new cluster lacks keys, stop the clients, and start the earlier "
                  "cluster's nodes with their data, or restore a backup; to give the witness to "
                  "the new cluster instead, stop it, move its data directory away with {ASIDE}, "
                  "and start it with " JOIN_FLAG },
    [SITUATION_DIFFERS_FROM_LEADER] = {
        .advice = "stop it and copy its data directory now; to keep its data, stop all members and "
                  "run holdfast recover on it, and on no other node; to keep the leader's, move "
                  "its data directory aside, and start it with --join and --replace; either way, "
                  "the writes that only the other has are lost" },
    [SITUATION_LEFTOVER_NODE] = {
        .advice = "to finish the restore, stop it, move its data directory away with {ASIDE}, and "
                  SAME_BACKUP KEEP_EARLIER },
    [SITUATION_LEFTOVER_WITNESS] = {
        .advice = "to finish the restore, stop it, move its data directory away with {ASIDE}, and "
                  "start it again with the same --peers as the others" KEEP_EARLIER },
    [SITUATION_UNRESTORED_FOUNDER] = {
        .advice = "stop it, move its data directory away, and " SAME_BACKUP },
    [SITUATION_FOREIGN_WITNESS] = {
        .advice = "stop it, move its data directory away, and start it again with the same --peers "
                  "as the others" },
    [SITUATION_OTHER_BACKUP] = {
        .advice = "decide which one you want, stop the nodes that have the other, move their data "
                  "directories away, and restore the same file and --at there" },
    [SITUATION_OTHER_PEERS] = {
        .advice = "compare their --peers: all need the same set of raft addresses, and after a "
                  "restore the same file and --at; if it has data of another cluster, move its "
                  "data directory away first" },
    [SITUATION_RESTORED_MEMBER] = {
        .advice = "to finish that restore, stop all members of this cluster, and restore the same "
                  "backup on each; to keep this cluster, start that node with its old --data-dir, "
                  "or with an empty one and --join={JOIN} --replace={NODE}" },
    [SITUATION_SILENT_MEMBER] = {
        .advice = "if its data is lost for good, start it with an empty --data-dir and "
                  "{FLAGS}--join={JOIN} --replace={NODE} instead of --peers" },
    [SITUATION_FORMER_MEMBER] = {
        .advice = "stop it; to add it again, move its data directory aside and use --join={JOIN}" },
    [SITUATION_FOREIGN_NODE] = {
        .advice = "to add it to this cluster, stop it, move its data directory away, and start it "
                  "with its flags, but with --join={JOIN} instead of --peers" },
    [SITUATION_LEFT_BEHIND] = {
        .advice = "if its majority is lost, stop it, move its data directory away, and start it "
                  "with its flags, but with --join={JOIN} instead of --peers" },
    [SITUATION_SHARED_NAME] = {
        .advice = "to rename the member at {ADDRESS} while all others are healthy, stop it, move "
                  "its data directory aside, and start it with a new --id and `--join={JOIN} "
                  "--replace={NODE}` instead of --peers" },

    /* ---- recover, restore and resume */

    [SITUATION_RECOVER_DAMAGED] = {
        .advice = "recover another member, or run {ASIDE} and restore a backup: holdfast restore "
                  "FILE, then this node's flags" },
    [SITUATION_RECOVER_FENCED] = {
        .advice = "To join that cluster, stop this node, run {ASIDE}, and start it with "
                  "--join={JOIN}.\nOnly if that cluster is gone for good, stop this node, run "
                  "{RESUME}, and recover the stopped node." },
    [SITUATION_RECOVER_AMONG_OTHERS] = {
        .advice = "If the majority is lost for good, and this node has the most data, do one of "
                  "these:\n"
                  "  Start every other member without its data, with --discover or --join={JOIN}, "
                  "and try again.\n"
                  "  Stop all members, including this one, and run {RECOVER}." },
    [SITUATION_RECOVER_UNCONFIRMED] = {
        .advice = "This node will be the only member of a new cluster, which refuses the members "
                  "of the\nold one.  Move their data directories aside, and keep them until you "
                  "have checked the\nresult.  An old member without a leader stops serving when it "
                  "finds this node at its\nold address." },
    [SITUATION_RECOVERED] = {
        .advice = "--join={JOIN}, members of the old cluster after moving their data aside" },
    [SITUATION_RESTORED_WITH_STRANGERS] = { .advice = "Then move this data aside, and restore "
    "again:" },
    [SITUATION_RESUMED] = {
        .advice = "first stop all nodes of the newer cluster, and move their data directories "
                  "aside.\nWith that data, they would serve as a second cluster." },
};
/* clang-format on */
