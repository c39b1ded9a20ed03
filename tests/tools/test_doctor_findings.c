/* test_doctor_findings.c - the findings that holdfast doctor derives from observations of a
 * cluster. */
#include "tests/support/test.h"

#include <base/config/command_line.h>
#include <tools/doctor/cluster/doctor_clients.h>
#include <tools/doctor/cluster/doctor_cluster.h>
#include <tools/doctor/cluster/doctor_diagnose.h>
#include <tools/doctor/cluster/observed_cluster.h>
#include <tools/doctor/doctor_report.h>

#include <stdlib.h>

static struct report report;
static struct observed_cluster cluster;
static char *text;
static size_t size;

/* Three healthy nodes; n1 leads. */
static void setup(void)
{
    report = (struct report){ .out = open_memstream(&text, &size) };
    ck_assert_ptr_nonnull(report.out);
    cluster = (struct observed_cluster){
        .n_nodes = 3, .n_members = 3, .from_leader = true, .may_fail = 1
    };
    for (unsigned i = 0; i < 3; i++) {
        struct observed_node *node = &cluster.nodes[i];
        struct observed_member *member = &cluster.members[i];
        *node = (struct observed_node){
            .responds = true, .term = 4, .applied = 90, .clock_known = true, .clock_error_ms = 2
        };
        snprintf(node->id, sizeof node->id, "%u", i + 1);
        snprintf(node->name, sizeof node->name, "n%u", i + 1);
        snprintf(node->url, sizeof node->url, "http://h:800%u", i + 1);
        strcpy(node->cluster, "c");
        strcpy(node->state, i == 0 ? "leader" : "follower");
        strcpy(node->leader, "1");
        strcpy(node->digest, "d");
        strcpy(node->version, "0.1.0");
        *member = (struct observed_member){ .match = 90 };
        snprintf(member->id, sizeof member->id, "%u", i + 1);
        snprintf(member->name, sizeof member->name, "n%u", i + 1);
        snprintf(member->http_addr, sizeof member->http_addr, "h:800%u", i + 1);
        snprintf(member->raft_addr, sizeof member->raft_addr, "h:900%u", i + 1);
        strcpy(member->role, i == 0 ? "leader" : "voter");
    }
}

static void teardown(void)
{
    fclose(report.out);
    free(text);
}

static void expect(unsigned problems, unsigned warnings, const char *line)
{
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_msg(report.n[FINDING_PROBLEM] == problems && report.n[FINDING_WARNING] == warnings,
                  "expected %u problems and %u warnings of\n%s", problems, warnings, text);
    ck_assert_msg(strstr(text, line) != NULL, "expected \"%s\" in\n%s", line, text);
}

static void take_down(unsigned i)
{
    cluster.nodes[i].responds = false;
    cluster.members[i].health = HEALTH_DOWN;
}

static void raise_alarm(unsigned node, const char *name)
{
    struct observed_names *alarms = &cluster.nodes[node].alarms;
    strcpy(alarms->at[alarms->n++], name);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

TEST(a_healthy_cluster_has_no_findings)
{
    expect(0, 0, "ok       quorum: 3 of 3 voters are up: 1 may fail\n");
    ck_assert_int_eq(report_end(&report), COMMAND_OK);
}

TEST(one_node_down_leaves_no_fault_tolerance)
{
    take_down(1);
    expect(1, 1,
           "problem  n2: does not answer at h:8002, and the leader cannot reach it; start it "
           "again");
    ck_assert_ptr_nonnull(strstr(text, "warning  quorum: 2 of 3 voters are up: one more failure "
                                       "stops the cluster"));
    ck_assert_int_eq(report_end(&report), COMMAND_FAILED);
}

TEST(a_fourth_voter_that_is_down_gets_a_hint_on_removing_dead_members)
{
    cluster.members[cluster.n_members++] = (struct observed_member){
        .id = "4", .name = "n4", .role = "voter", .http_addr = "h:8004", .health = HEALTH_DOWN
    };
    cluster.may_fail = 0;
    expect(1, 2, "members: the majority is computed from 4 voters, including 1 down");
    ck_assert_ptr_nonnull(strstr(text, "--remove-dead-after"));
}

TEST(a_voter_that_cannot_catch_up_adds_no_fault_tolerance)
{
    cluster.nodes[1].fetching = true;
    cluster.members[1].health = HEALTH_BEHIND;
    cluster.may_fail = 0;
    strcpy(cluster.must_not_fail, "n1 or n3");
    strcpy(cluster.weaknesses, "n2 is behind");
    expect(0, 2,
           "warning  quorum: 3 of 3 voters are up, but the cluster may stop if n1 or n3 fails, "
           "because "
           "n2 is behind;");
}

TEST(without_a_majority_there_is_no_leader)
{
    take_down(0);
    take_down(1);
    cluster.from_leader = false;
    strcpy(cluster.nodes[2].leader, "");
    expect(4, 0,
           "problem  quorum: 1 of 3 voters is up, and a majority is 2: the cluster is unavailable");
    ck_assert_ptr_nonnull(strstr(text, "problem  leader: no leader"));
    ck_assert_ptr_nonnull(strstr(text, "none has more data than n3 at http://h:8003"));
}

static unsigned count_text(const char *needle)
{
    unsigned n = 0;
    for (const char *at = text; (at = strstr(at, needle)) != NULL; at++)
        n++;
    return n;
}

/* The ends of the logs of n2 and n3, an alarm of n3, and the node to recover. */
static const struct {
    struct raft_position n2, n3;
    const char *alarm, *advice;
} RECOVERIES[] = {
    { { .term = 4, .index = 90 }, { .term = 4, .index = 91 }, "", "flags of n3 " },
    { { .term = 5, .index = 80 }, { .term = 4, .index = 91 }, "", "flags of n2 " },
    { { .term = 4, .index = 90 }, { .term = 4, .index = 90 }, "", "flags of n2 " },
    { { .term = 4, .index = 90 }, { .term = 4, .index = 91 }, "state_damaged", "flags of n2 " },
};

LOOP_TEST(of_two_nodes_that_the_witness_refuses_only_one_is_to_be_recovered, 0,
          sizeof RECOVERIES / sizeof *RECOVERIES)
{
    take_down(0);
    cluster.from_leader = false;
    strcpy(cluster.id, "c");
    cluster.nodes[1].last = RECOVERIES[_i].n2;
    cluster.nodes[2].last = RECOVERIES[_i].n3;
    raise_alarm(2, RECOVERIES[_i].alarm);
    for (unsigned i = 1; i < 3; i++)
        strcpy(cluster.nodes[i].waits_for, "n1");
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_msg(count_text("holdfast recover with") == 2 &&
                      count_text(RECOVERIES[_i].advice) == 2,
                  "expected \"%s\" in both findings of\n%s", RECOVERIES[_i].advice, text);
}

/* Which finding a single survivor gets. */
static const struct {
    bool witness, has_leader, new_cluster_has_leader;
    const char *finding;
} SURVIVORS[] = {
    { false, false, true, "cluster: alarm split: the earlier cluster's data is on old," },
    { false, true, true,
      "cluster: alarm split: two clusters accept writes: the earlier one of old " },
    { true, false, true, "old: alarm split: this witness of an earlier cluster has no data" },
    { true, false, false, "old: this witness at h:9009 still has its data directory" },
    { false, false, false, "restore the same backup there too" },
};

/* If n1 has entries or does not answer, the witness may have acknowledged n1's entries. */
LOOP_TEST(a_witness_with_entries_that_no_restored_node_has_is_left_over, 0, 3)
{
    enum { ALL_ARE_NEW, ONE_HAS_ENTRIES, ONE_IS_DOWN };
    cluster.from_leader = false;
    strcpy(cluster.id, "c");
    for (unsigned i = 0; i < 3; i++) {
        cluster.nodes[i].witness = i == 2;
        cluster.nodes[i].bootstrapping = i != 2;
        cluster.nodes[i].lineage.founded_ms = 1;
        cluster.nodes[i].last.index = 7;
    }
    cluster.nodes[0].bootstrapping = _i != ONE_HAS_ENTRIES;
    if (_i == ONE_IS_DOWN)
        take_down(0);
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_msg(count_text("n3: this witness at h:9003 still has its data directory") ==
                      (_i == ALL_ARE_NEW),
                  "%s", text);
}

LOOP_TEST(each_kind_of_survivor_is_one_problem, 0, sizeof SURVIVORS / sizeof *SURVIVORS)
{
    cluster.survivors[cluster.n_survivors++] =
        (struct survivor){ .name = "old",
                           .raft_addr = "h:9009",
                           .new_cluster_addr = "h:9001",
                           .witness = SURVIVORS[_i].witness,
                           .has_leader = SURVIVORS[_i].has_leader,
                           .new_cluster_has_leader = SURVIVORS[_i].new_cluster_has_leader };
    expect(1, 0, SURVIVORS[_i].finding);
}

TEST(a_node_that_only_the_doctor_command_cannot_reach_is_a_warning)
{
    cluster.nodes[1].responds = false;
    expect(0, 1,
           "warning  n2: the leader can reach it, but from here it does not answer at h:8002");
}

static void refuse_status(unsigned i)
{
    struct observed_node *node = &cluster.nodes[i];
    *node = (struct observed_node){ .is_refusing = true, .why = "rate limit exceeded" };
    snprintf(node->url, sizeof node->url, "http://h:800%u", i + 1);
}

TEST(a_node_that_refuses_its_status_is_not_blamed_on_the_network)
{
    refuse_status(1);
    expect(0, 1, "warning  n2: is running, but gives no status: rate limit exceeded");
}

static void expire_certificate(unsigned i)
{
    struct observed_node *node = &cluster.nodes[i];
    *node =
        (struct observed_node){ .why = "the certificate has expired", .tls_advice = "renew it" };
    snprintf(node->url, sizeof node->url, "https://h:800%u", i + 1);
}

LOOP_TEST(an_expired_certificate_is_a_problem_whatever_the_role_and_the_leaders_view, 0, 6)
{
    const char *const roles[] = { "voter", "learner", "witness" };
    expire_certificate(2);
    strcpy(cluster.members[2].role, roles[_i / 2]);
    cluster.members[2].health = _i % 2 ? HEALTH_DOWN : HEALTH_OK;
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_msg(report.n[FINDING_PROBLEM] == 1 &&
                      count_text("problem  n3: the certificate has expired") == 1 &&
                      count_text("; renew it\n") == 1,
                  "%s", text);
}

TEST(an_expired_certificate_at_an_endpoint_of_no_member_is_a_problem)
{
    expire_certificate(cluster.n_nodes++);
    expect(1, 0, "problem  https://h:8004: the certificate has expired; renew it\n");
}

TEST(a_witness_that_gives_no_status_is_not_called_ok)
{
    refuse_status(2);
    strcpy(cluster.members[2].role, "witness");
    expect(0, 0, "note     n3: is running: another member hears from it; its alarms are unknown");
}

TEST(digests_that_could_not_be_compared_are_noted)
{
    for (unsigned i = 0; i < 3; i++)
        cluster.nodes[i].applied += i;
    expect(0, 0, "note     data: digests were not compared: no two nodes");
}

TEST(a_repair_is_still_reported_after_a_restart)
{
    cluster.nodes[1].repairs = 2;
    expect(0, 0, "note     n2: has repaired its damaged state 2 times before its last start");
}

TEST(a_restored_cluster_without_a_backup_of_its_own_gets_a_warning)
{
    for (unsigned i = 0; i < 3; i++)
        cluster.nodes[i].lineage.founded_ms = 1000;
    expect(0, 1, "warning  backup: none is recorded since this cluster was restored");
}

TEST(a_quota_that_differs_between_nodes_is_a_warning_but_an_unknown_one_is_not)
{
    cluster.nodes[0].space.own_quota = UINT64_MAX;
    cluster.nodes[1].space.own_quota = 1 << 20;
    expect(0, 1, "warning  n3: its --quota is none, and that of n2 is 1.0 MiB");
}

TEST(a_root_token_without_a_login_is_a_problem)
{
    cluster.nodes[1].is_root_token_unused = true;
    expect(1, 0, "problem  n2: has a root token, but requires no login");
}

TEST(a_node_that_refuses_its_status_counts_as_up_without_a_leader)
{
    take_down(0);
    refuse_status(1);
    cluster.from_leader = false;
    strcpy(cluster.nodes[2].leader, "");
    expect(2, 2, "quorum: 2 of 3 voters are up");
}

TEST(a_member_that_waits_to_join_is_down_but_not_silent)
{
    take_down(0);
    refuse_status(1);
    cluster.nodes[1].is_refusing = false;
    cluster.nodes[1].phase = PHASE_JOINING;
    strcpy(cluster.nodes[1].why, "this node has not joined");
    cluster.from_leader = false;
    strcpy(cluster.nodes[2].leader, "");
    expect(4, 0, "problem  n2: gives no status at h:8002: this node has not joined");
    ck_assert_ptr_nonnull(strstr(text, "quorum: 1 of 3 voters is up"));
}

TEST(a_witness_cannot_tell_whether_there_is_a_backup)
{
    take_down(0);
    take_down(1);
    cluster.from_leader = false;
    cluster.nodes[2].witness = true;
    strcpy(cluster.nodes[2].leader, "");
    expect(4, 0, "problem  leader: no leader");
    ck_assert_ptr_null(strstr(text, "none is recorded"));
}

static void fail_link(unsigned from, struct observed_link link)
{
    cluster.nodes[from].unreachable[cluster.nodes[from].n_unreachable++] = link;
}

TEST(a_failed_link_between_followers_is_reported_with_its_step)
{
    fail_link(1, (struct observed_link){ "3", "resolve", "cannot resolve the name: no such host",
                                         "new:9003", false, REFUSED_OTHER });
    ck_assert(!doctor_views_agree(&cluster));
    expect(1, 0,
           "problem  n3: answers here, but n2 cannot reach it at new:9003: cannot resolve the "
           "name: no such "
           "host; check the name on that node's machine: getent hosts new\n");
}

TEST(a_voter_that_only_the_leader_cannot_reach_is_up)
{
    cluster.members[1].health = HEALTH_DOWN;
    expect(1, 1, "warning  quorum: 3 of 3 voters are up, but the leader reaches only 2;");
}

TEST(a_member_that_calls_back_is_a_warning_only_for_a_mistake)
{
    fail_link(1,
              (struct observed_link){ "3", "connect", "timed out", "h:9003", true, REFUSED_OTHER });
    ck_assert(doctor_views_agree(&cluster));
    expect(0, 0,
           "note     n3: n2 cannot dial it at h:9003 (timed out); the link works, because it calls "
           "back\n");
    strcpy(cluster.nodes[1].unreachable[0].step, "resolve");
    expect(0, 1, "it calls back; check the name on that node's machine: getent hosts h\n");
}

TEST(another_program_at_a_raft_address_is_reported)
{
    fail_link(1, (struct observed_link){ "3", "protocol", "another program answers", "h:9003",
                                         false, REFUSED_OTHER });
    cluster.n_nodes = 2;
    expect(1, 1,
           "n3: n2 cannot reach it at h:9003: another program answers; check its --raft-addr");
}

LOOP_TEST(a_hung_disk_is_one_problem, 0, 2)
{
    cluster.members[1].lag = 1;
    cluster.members[1].health = HEALTH_HUNG;
    cluster.may_fail = 0;
    cluster.members[1].stuck = true;
    if (_i == 1)
        raise_alarm(1, "disk_stalled");
    expect(1, 1, _i == 1 ? "n2: alarm disk_stalled" : "n2: is 1 entry behind");
}

TEST(a_follower_behind_a_thin_link_is_not_stuck)
{
    cluster.members[1].lag = 40;
    cluster.members[1].health = HEALTH_BEHIND;
    cluster.may_fail = 0;
    cluster.members[1].stuck = cluster.nodes[1].receiving = true;
    expect(0, 2, "warning  n2: is 40 entries behind, and is receiving them slowly");
}

TEST(refused_connections_to_a_node_that_is_down_are_no_further_finding)
{
    take_down(1);
    fail_link(0, (struct observed_link){ "2", "connect", "cannot connect: Connection refused",
                                         "h:9002", false, REFUSED_OTHER });
    ck_assert(doctor_views_agree(&cluster));
    expect(1, 1, "problem  n2: does not answer at h:8002");
}

TEST(a_node_that_the_leader_cannot_reach_is_a_problem)
{
    cluster.members[2].health = HEALTH_DOWN;
    expect(1, 1, "problem  n3: answers here, but the leader cannot reach it at h:9003");
}

TEST(a_stale_leader_is_a_problem)
{
    strcpy(cluster.nodes[2].state, "leader");
    cluster.nodes[2].term = 3;
    expect(1, 0, "problem  n3: also claims to be leader, in term 3: it is cut off");
    ck_assert_ptr_nonnull(strstr(text, "ok       leader: n1 leads in term 4"));
}

TEST(nodes_of_other_clusters_and_non_members_are_reported)
{
    strcpy(cluster.nodes[2].cluster, "other");
    cluster.n_members = 2; /* two voters: even, and no margin */
    expect(1, 3, "problem  n3: is in cluster other, but n1 is in c");
    ck_assert_ptr_nonnull(strstr(text, "warning  n3: is no longer a member"));
    ck_assert_ptr_nonnull(strstr(text, "the number of voters, 2, is even"));
}

TEST(an_endpoint_that_waits_to_join_is_not_called_silent)
{
    cluster.nodes[3] = (struct observed_node){ .url = "http://h:8004",
                                               .phase = PHASE_JOINING,
                                               .why = "this node has not joined" };
    cluster.n_nodes = 4;
    expect(0, 0, "gives no status: this node has not joined");
}

TEST(an_unused_endpoint_is_not_a_problem)
{
    cluster.nodes[3] = (struct observed_node){ .url = "http://localhost:8003" };
    cluster.n_nodes = 4;
    expect(0, 0,
           "ok       http://localhost:8003: no answer, as expected: not a member's HTTP address");
}

TEST(a_member_that_never_started_is_named_by_its_raft_address)
{
    take_down(2);
    cluster.members[2].http_addr[0] = cluster.members[2].name[0] = '\0';
    expect(1, 1, "problem  h:9003: does not answer");
    ck_assert_ptr_null(strstr(text, "no member should be"));
}

TEST(views_disagree_until_the_leader_notices_a_dead_member)
{
    ck_assert(doctor_views_agree(&cluster));
    cluster.nodes[1].responds = false; /* killed a moment ago */
    ck_assert(!doctor_views_agree(&cluster));
    cluster.members[1].health = HEALTH_DOWN;
    ck_assert(doctor_views_agree(&cluster));
}

TEST(a_member_counts_as_down_only_if_the_same_leader_still_says_so_in_the_next_sample)
{
    struct doctor_sampling sampling = { 0 };
    ck_assert(!doctor_needs_another_sample(&cluster, &(struct doctor_sampling){ 0 }));
    strcpy(cluster.members[2].role, "witness");
    take_down(2);
    ck_assert(doctor_needs_another_sample(&cluster, &sampling));
    ck_assert(!doctor_needs_another_sample(&cluster, &sampling));
    /* Elections that never end must not keep doctor from reporting. */
    for (unsigned samples = 3; samples <= 5; samples++) {
        cluster.nodes[0].term = cluster.nodes[1].term = 10 + samples;
        ck_assert_int_eq(doctor_needs_another_sample(&cluster, &sampling), samples < 5);
    }
}

TEST(nodes_that_disagree_on_the_term_are_sampled_three_times)
{
    struct doctor_sampling sampling = { 0 };
    cluster.nodes[1].term++;
    for (unsigned samples = 1; samples <= 3; samples++)
        ck_assert_int_eq(doctor_needs_another_sample(&cluster, &sampling), samples < 3);
}

TEST(a_broken_link_is_confirmed_in_further_samples)
{
    cluster.has_broken_link = true;
    ck_assert(doctor_needs_another_sample(&cluster, &(struct doctor_sampling){ .n_samples = 3 }));
    ck_assert(!doctor_needs_another_sample(&cluster, &(struct doctor_sampling){ .n_samples = 4 }));
}

TEST(a_member_restarted_with_an_empty_directory_is_reported)
{
    strcpy(cluster.id, "c");
    strcpy(cluster.nodes[2].cluster, "fresh");
    cluster.members[2].health = HEALTH_DOWN;
    expect(1, 1,
           "problem  n3: the node at h:8003 belongs to another cluster: its --data-dir was empty, "
           "or is an old one; "
           "start it again with its own --data-dir; if its data is lost for good, start it with an "
           "empty "
           "--data-dir and --join=h:9002 --replace=n3 instead of --peers");
}

TEST(a_node_left_in_the_old_cluster_after_recovery_is_reported)
{
    strcpy(cluster.id, "c");
    cluster.n_members = 1;
    cluster.nodes[0].lineage.founded_ms = 1;
    strcpy(cluster.nodes[1].cluster, "old");
    strcpy(cluster.nodes[1].id, "1"); /* ids do not distinguish clusters */
    cluster.n_nodes = 2;
    cluster.nodes[1].leader[0] = '\0';
    cluster.nodes[0].last_backup_ms = 2;
    expect(1, 1,
           "problem  n2: still belongs to the old cluster old, which n1 left by a recovery or "
           "restore; "
           "if its majority is lost, stop "
           "it, move its data directory away, and start it with its flags, but with --join=h:9001");
    ck_assert_ptr_nonnull(strstr(text, "quorum: there is only one voter"));
}

/* Whichever node answered first. */
TEST(of_two_clusters_the_established_or_recovered_one_is_diagnosed)
{
    static struct observed_cluster lone;
    strcpy(cluster.id, "c");
    strcpy(cluster.nodes[0].cluster, "lone");
    lone = cluster;
    strcpy(lone.id, "lone");
    lone.n_members = 1;
    ck_assert(doctor_is_better_cluster(&cluster, &lone) &&
              !doctor_is_better_cluster(&lone, &cluster));
    cluster.from_leader = false; /* the lone one has a leader: itself */
    ck_assert(doctor_is_better_cluster(&cluster, &lone) &&
              !doctor_is_better_cluster(&lone, &cluster));
    cluster.nodes[0].lineage.founded_ms = lone.nodes[0].lineage.founded_ms = 1;
    ck_assert(!doctor_is_better_cluster(&cluster, &lone) &&
              doctor_is_better_cluster(&lone, &cluster));
}

static void set_bootstrapping(void)
{
    cluster.from_leader = false;
    for (int i = 0; i < 3; i++) {
        strcpy(cluster.nodes[i].state, "follower");
        cluster.nodes[i].leader[0] = '\0';
        cluster.nodes[i].bootstrapping = true;
        cluster.members[i].health = HEALTH_DOWN;
        for (int j = 0; j < 3; j++)
            strcpy(cluster.nodes[i].waiting_for[cluster.nodes[i].n_waiting_for++],
                   cluster.members[j].raft_addr);
    }
}

/* The old cluster had itself been recovered, and n1 is the only node that was restored so far. */
TEST(an_unfinished_restore_is_explained_from_both_sides)
{
    static struct observed_cluster restored;
    strcpy(cluster.id, "c");
    strcpy(cluster.nodes[0].cluster, "restored");
    for (int i = 0; i < 3; i++)
        cluster.nodes[i].lineage.founded_ms = i == 0 ? 2 : 1;
    cluster.nodes[0].bootstrapping = true;
    cluster.members[0].health = HEALTH_DOWN;
    restored = cluster;
    strcpy(restored.id, "restored");
    restored.from_leader = false;
    ck_assert(doctor_is_better_cluster(&cluster, &restored));
    doctor_diagnose(&report, &cluster);
    cluster.from_leader = false;
    ck_assert(doctor_is_better_cluster(&restored, &cluster));
    for (int i = 1; i < 3; i++) {
        strcpy(restored.nodes[0].waiting_for[restored.nodes[0].n_waiting_for++],
               cluster.members[i].raft_addr);
        restored.nodes[i].leader[0] = '\0';
    }
    doctor_diagnose(&report, &restored);
    fflush(report.out);
    ck_assert_msg(
        strstr(
            text,
            "n1: the node at h:8001 belongs to another cluster, which was restored from a backup "
            "of this one; to finish that restore, stop all members") != NULL,
        "%s", text);
    ck_assert_msg(
        strstr(
            text,
            "n2: the node at h:8002 belongs to another cluster; stop it, move its data directory "
            "away, and restore the same backup") != NULL,
        "%s", text);
}

TEST(bootstrap_needs_all_initial_members)
{
    set_bootstrapping();
    take_down(2);
    expect(2, 0,
           "problem  leader: no leader yet: a new cluster forms once all of its initial members "
           "have started");
    ck_assert_ptr_nonnull(strstr(text, "problem  n3: does not answer at h:8003; start it\n"));
    ck_assert_ptr_null(strstr(text, "quorum"));
}

LOOP_TEST(a_founder_in_another_cluster_gets_advice_on_its_peers, 0, 2)
{
    set_bootstrapping();
    strcpy(cluster.id, "c");
    strcpy(cluster.nodes[2].cluster, "other");
    cluster.nodes[2].witness = _i == 1;
    expect(2, 0,
           cluster.nodes[2].witness ? "start it again with the same --peers as the others"
                                    : "compare their --peers");
}

TEST(a_founder_that_refuses_the_others_is_reported_with_its_reason)
{
    set_bootstrapping();
    take_down(2);
    fail_link(0, (struct observed_link){ "3", "refused", "another cluster", "h:9003", false,
                                         REFUSED_OTHER });
    expect(2, 0, "n3: is running, but refuses: another cluster\n");
    ck_assert_ptr_nonnull(strstr(text, "some run in another cluster"));
}

TEST(a_link_that_cannot_connect_points_to_the_firewall)
{
    fail_link(
        1, (struct observed_link){ "3", "connect", "timed out", "h:9003", false, REFUSED_OTHER });
    expect(1, 0, "n2 cannot reach it at h:9003: timed out; check the firewall");
}

TEST(a_node_that_is_stopping_is_a_warning)
{
    cluster.nodes[1].stopping = true;
    expect(0, 1, "n2: is stopping\n");
}

TEST(a_backup_must_be_restored_on_every_node)
{
    const raft_id ids[] = { 1, 2, 3 };
    static struct observed_cluster other;
    set_bootstrapping();
    strcpy(cluster.id, "c");
    for (int i = 1; i < 3; i++)
        snprintf(cluster.nodes[i].cluster, sizeof cluster.nodes[i].cluster, "%016llx",
                 (unsigned long long)cluster_id_of(ids, 3));
    other = cluster;
    strcpy(other.id, cluster.nodes[1].cluster);
    ck_assert(doctor_is_better_cluster(&cluster, &other) &&
              !doctor_is_better_cluster(&other, &cluster));
    expect(3, 0,
           "problem  n3: the node at h:8003 belongs to another cluster; "
           "stop it, move its data directory away, and restore the same backup there too");
}

/* Such a node has a random id, and a new cluster does not know its members' HTTP addresses yet. */
TEST(a_node_that_had_joined_the_old_cluster_must_be_restored_too)
{
    set_bootstrapping();
    strcpy(cluster.id, "c");
    cluster.nodes[0].lineage.founded_ms = cluster.nodes[1].lineage.founded_ms = 2;
    struct observed_node *missed = &cluster.nodes[2];
    missed->bootstrapping = false;
    strcpy(missed->cluster, "old");
    strcpy(missed->id, "random");
    strcpy(missed->raft_addr, cluster.members[2].raft_addr);
    cluster.members[2].http_addr[0] = '\0';
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_msg(strstr(text, "restore the same backup there too") != NULL &&
                      strstr(text, "to add it to this cluster") == NULL,
                  "%s", text);
}

TEST(the_operator_chooses_between_two_restored_backups)
{
    set_bootstrapping();
    strcpy(cluster.id, "c");
    cluster.nodes[0].applied = 15;
    for (int i = 1; i < 3; i++) {
        strcpy(cluster.nodes[i].cluster, "d");
        cluster.nodes[i].applied = 12;
    }
    expect(3, 0, "its backup ends at entry 12, and that of n1 at entry 15; decide which");
}

TEST(a_joint_configuration_needs_a_majority_of_the_new_voters)
{
    strcpy(cluster.members[1].role, "leaving");
    take_down(2);
    expect(2, 1, "problem  quorum: 1 of 2 voters is up, and a majority is 2");
}

TEST(different_state_digests_and_alarms_are_reported)
{
    strcpy(cluster.nodes[2].digest, "e");
    raise_alarm(2, "state_differs");
    cluster.nodes[2].situations = 1U << SITUATION_STATE_DIFFERS;
    raise_alarm(2, "odd");
    raise_alarm(2, "no_space");
    raise_alarm(2, "quota");
    expect(5, 0, "problem  n3: has different data from n1 after entry 90");
    ck_assert_ptr_nonnull(
        strstr(text, "problem  n3: alarm state_differs: this node's data differs"));
    ck_assert_ptr_nonnull(strstr(text, "problem  n3: alarm quota: its data is at the quota"));
    ck_assert_ptr_null(strstr(text, "no_space"));
    ck_assert_ptr_nonnull(strstr(text, "problem  n3: alarm odd: see holdfast-api(7)"));
    ck_assert_ptr_null(strstr(text, "have the same digest"));
}

TEST(a_node_cannot_forge_a_line_or_control_the_terminal)
{
    raise_alarm(2, "\x1b[2J\nok \xe2\x80\xae\xc3\xa9");
    expect(1, 0,
           "alarm ?[2J?ok ?"
           "?"
           "?\xc3\xa9: see");
}

LOOP_TEST(alarms_beyond_the_limit_are_left_out, OBSERVED_NAMES_MAX, OBSERVED_NAMES_MAX + 2)
{
    static struct observed_node node;
    char status[1024] = "{\"id\":\"1\",\"alarms\":[";
    for (int i = 1; i <= _i; i++)
        sprintf(status + strlen(status), "\"a%d\"%s", i, i < _i ? "," : "]}");
    doctor_read_status(holdfast_text(status), 0, 0, &node);
    ck_assert_uint_eq(node.alarms.n, OBSERVED_NAMES_MAX);
    ck_assert_str_eq(node.alarms.at[OBSERVED_NAMES_MAX - 1], "a32");
}

TEST(an_alarm_of_a_newer_node_is_not_taken_for_one_with_a_part_of_its_name)
{
    raise_alarm(2, "no_space");
    raise_alarm(2, "watch_quota");
    expect(2, 0, "problem  n3: alarm no_space");
}

TEST(state_digests_after_different_entries_are_not_compared)
{
    strcpy(cluster.nodes[2].digest, "e");
    cluster.nodes[2].applied = 89;
    expect(0, 0, "have the same digest");
}

TEST(a_disk_much_slower_than_the_others_is_reported)
{
    for (int i = 0; i < 3; i++)
        cluster.nodes[i].log_write_us = 45000;
    cluster.nodes[1].log_write_us = 230000;
    expect(0, 1, "warning  n2: its disk is slow: a log write takes 230 ms, on n1 45.0 ms");
    cluster.nodes[2].log_write_us = 50000; /* none of them is quick */
    expect(0, 1, "");
    cluster.nodes[0].log_write_us = cluster.nodes[2].log_write_us = 0; /* nothing to compare with */
    expect(0, 1, "");
}

TEST(clock_skew_beyond_the_measurement_error_is_reported)
{
    cluster.nodes[1].clock_offset_ms = -400;
    cluster.nodes[2].clock_offset_ms = 1100;
    expect(0, 1, "warning  clocks: n3 is 1.5 s ahead of n2");
    cluster.nodes[2].clock_error_ms = 600; /* its answer took 1.2 s */
    expect(0, 1, "clocks");
}

TEST(lagging_and_stuck_members_are_reported)
{
    cluster.members[1].lag = 20000;
    cluster.members[1].health = HEALTH_BEHIND;
    strcpy(cluster.members[2].role, "learner");
    cluster.members[2].lag = 7;
    cluster.members[2].stuck = true;
    expect(1, 3, "problem  n3: is a learner 7 entries behind, and is not catching up");
    ck_assert_ptr_nonnull(strstr(text, "warning  n2: is 20000 entries behind the leader"));
}

TEST(an_unreachable_learner_is_only_a_warning)
{
    take_down(2);
    strcpy(cluster.members[2].role, "learner");
    expect(0, 3, "warning  n3: is a learner that the leader cannot reach; start it, or remove it");
}

TEST(mixed_versions_and_a_single_voter_are_warnings)
{
    strcpy(cluster.nodes[1].version, "0.2.0");
    strcpy(cluster.members[1].role, "learner");
    strcpy(cluster.members[2].role, "learner");
    expect(0, 2, "warning  n2: runs version 0.2.0, n1 runs 0.1.0");
    ck_assert_ptr_nonnull(strstr(text, "warning  quorum: there is only one voter"));
}

TEST(status_and_info_responses_are_parsed)
{
    const char status[] =
        "{\"id\":\"9\",\"name\":\"n9\",\"state\":\"leader\",\"term\":7,\"commit_index\":5,"
        "\"time_ms\":10500,\"snapshot_fetch\":null,\"alarms\":[\"a\",\"b\"]}";
    const char info[] =
        "{\"from_leader\":true,\"members\":[{\"id\":\"9\",\"role\":\"voter\",\"lag\":3,"
        "\"health\":\"hung\"}]}";
    struct observed_node node = { 0 };
    ck_assert(doctor_read_status(holdfast_text(status), 10000, 10100, &node));
    ck_assert(node.alarms.n == 2 && observed_has(&node.alarms, "b"));
    ck_assert(node.clock_known && node.clock_offset_ms == 450 && node.clock_error_ms == 51);
    ck_assert(!node.fetching && node.term == 7 && node.applied == UINT64_MAX);
    doctor_read_info(holdfast_text(info), &cluster);
    ck_assert_uint_eq(cluster.n_members, 1);
    ck_assert_uint_eq(cluster.members[0].health, HEALTH_HUNG);
    ck_assert_uint_eq(cluster.members[0].lag, 3);
    ck_assert(!doctor_read_status(holdfast_text("[1"), 0, 0, &node));
    doctor_read_info(holdfast_text("no json"), &cluster);
    ck_assert_uint_eq(cluster.n_members, 0);
}

TEST(json_findings_preserve_every_byte)
{
    report.json = true;
    report_finding(&report, FINDING_WARNING, "log", "do \"it\"", "line\nof %d", 7);
    report_finding(&report, FINDING_OK, "log", "", "\xff");
    fflush(report.out);
    ck_assert_str_eq(text,
                     "{\"severity\":\"warning\",\"about\":\"log\",\"finding\":\"line\\nof 7\","
                     "\"todo\":\"do \\\"it\\\"\"}\n"
                     "{\"severity\":\"ok\",\"about\":\"log\",\"finding_b64\":\"/w==\"}\n");
}

TEST(a_defragmentation_is_suggested_for_64_mib_and_half_of_the_files)
{
    static const uint64_t mib[3][2] = { { 70, 63 }, { 128, 64 }, { 1000, 499 } };
    for (unsigned i = 0; i < 3; i++) {
        cluster.nodes[i].file_bytes = mib[i][0] << 20;
        cluster.nodes[i].unused_bytes = mib[i][1] << 20;
    }
    expect(0, 1,
           "n2: 64.0 MiB of the 128.0 MiB in its files are unused; unless the data will grow "
           "again: holdfast defrag\n");
}

/* The node that knows of the latest backup counts. */
LOOP_TEST(a_backup_is_too_old_after_two_days, 0, 2)
{
    const uint64_t day_ms = 24 * 3600 * 1000;
    for (unsigned i = 0; i < 3; i++) {
        cluster.nodes[i].time_ms = 12 * day_ms - (_i == 0);
        cluster.nodes[i].last_backup_ms = i == 0 ? UINT64_MAX : i == 1 ? 10 * day_ms : day_ms;
    }
    expect(0, (unsigned)_i,
           _i == 0 ? "ok       backup: the last one was verified at 1970-01-11T00:00:00.000Z"
                   : "warning  backup: the last one was verified 2 days ago");
}

/* The node that serves the continuous backup knows its lag best. */
LOOP_TEST(a_continuous_backup_may_lag_by_a_minute, 0, 2)
{
    cluster.nodes[0].backup_lag_ms = UINT64_MAX;
    cluster.nodes[1].backup_lag_ms = 90 * 1000;
    cluster.nodes[2].backup_lag_ms = 60 * 1000 + (unsigned)_i;
    expect(0, (unsigned)_i,
           _i == 0 ? "ok       backup: the continuous backup lags by"
                   : "warning  backup: the continuous backup lags by");
}

/* n1 has worked `all_us` for clients, of which `own_us` were for "a b".  `other` has the figures of
 * a second client. */
static void diagnose_share(unsigned all_us, unsigned own_us, const char *other)
{
    char json[512];
    snprintf(json, sizeof json,
             "{\"seconds\":60,\"members\":[{\"name\":\"n1\",\"time_us\":%u,"
             "\"busiest_client\":\"a b\",\"busiest_time_us\":%u}],"
             "\"clients\":[{\"client\":\"a b\",\"writes\":9},{\"client\":\"other\",%s}]}",
             all_us, own_us, other);
    doctor_diagnose_clients(&report, holdfast_text(json));
}

LOOP_TEST(a_client_that_takes_most_of_a_busy_node_from_others_is_named, 0, 3)
{
    const char *const users[] = { "\"writes\":1", "\"watches\":1", "\"requests\":60" };
    diagnose_share(6000000, 3000001, users[_i]);
    expect(0, 1,
           "n1: the client a b takes most of its time: 3s of 6s in the last minute; to see its "
           "slowest requests: holdfast top --slow 'a b'\n");
}

TEST(no_client_is_named_on_an_idle_or_evenly_shared_node_or_if_it_is_alone)
{
    diagnose_share(5999999, 5999999, "\"writes\":1");
    diagnose_share(6000000, 3000000, "\"writes\":1");
    diagnose_share(60000000, 60000000, "\"requests\":59");
    expect(0, 0, "");
}

LOOP_TEST(at_most_five_refused_clients_are_named, 5, 7)
{
    char json[1024] = "{\"clients\":[{\"client\":\"fine\"},"
                      "{\"client\":\"denied\",\"refused\":2,\"limit\":\"permissions\"}";
    for (int i = 1; i <= _i; i++)
        snprintf(json + strlen(json), sizeof json - strlen(json),
                 ",{\"client\":\"c%d\",\"refused\":2,\"limit\":\"rate\"}%s", i,
                 i == _i ? "]}" : "");
    doctor_diagnose_clients(&report, holdfast_text(json));
    expect(0, (unsigned)_i,
           _i == 5 ? "c5 was refused 2 times in the last minute (limit: rate)"
                   : "limits have also refused 1 other client;");
}

/* The members of n2's /status.  Release 0.3.0 names no situations. */
static const struct {
    const char *members, *finding;
} STATUSES[] = {
    { "\"alarms\":[\"split\"],\"newer_cluster_at\":\"h:9003\"",
      "`holdfast member remove h:9003 --endpoints=http://h:8001`" },
    { "\"alarms\":[\"split\"],\"other_cluster_at\":\"h:9009\"",
      "n2: alarm split, with the node at h:9009: a node of another cluster" },
    { "\"alarms\":[\"state_differs\"]", "keep that directory" },
    { "\"alarms\":[\"state_undecided\"]", "it may have the only copy of acknowledged writes" },
    { "\"not_ready\":[\"disputed\"]", "n2: another cluster lists this node" },
    { "\"alarms\":[\"split\"],\"newer_cluster_at\":\"h:9004\","
      "\"situations\":[{\"name\":\"of_a_later_release\"},{\"name\":\"taken_over\"}]",
      "send all clients to the newer cluster" },
};

static void read_situations_of(unsigned i, const char *members)
{
    static struct observed_node read;
    char json[400];
    snprintf(json, sizeof json, "{%s}", members);
    (void)doctor_read_status((struct holdfast_bytes){ json, strlen(json) }, 0, 0, &read);
    cluster.nodes[i].alarms = read.alarms;
    cluster.nodes[i].situations = read.situations;
    strcpy(cluster.nodes[i].other_cluster_at, read.other_cluster_at);
    strcpy(cluster.id, "c");
}

LOOP_TEST(a_situation_is_one_problem_with_or_without_its_name, 0,
          sizeof STATUSES / sizeof *STATUSES)
{
    read_situations_of(1, STATUSES[_i].members);
    expect(1, 0, STATUSES[_i].finding);
}

TEST(fenced_nodes_of_the_last_release_get_both_ways_out)
{
    cluster.from_leader = false;
    for (unsigned i = 0; i < 3; i++)
        read_situations_of(
            i, "\"alarms\":[\"split\"],\"not_ready\":[\"fenced\"],\"newer_cluster_at\":\"h:9009\"");
    expect(1, 0, "start it with --join=h:9009 instead of --peers; to go back");
}

LOOP_TEST(of_two_serving_clusters_doctor_prefers_only_one_that_has_taken_over, 0, 2)
{
    /* The other cluster raises no alarm, like one that has started empty. */
    cluster.nodes[0].lineage.purpose = _i == 0 ? PURPOSE_UNSTATED : PURPOSE_TAKE_OVER;
    cluster.n_members = 1;
    cluster.nodes[0].lineage.founded_ms = 1;
    strcpy(cluster.nodes[1].cluster, "old");
    cluster.n_nodes = 2;
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_uint_eq(count_text("to the newer one, which has taken over; compare"), _i == 1);
    ck_assert_uint_eq(count_text("the newer one after a deliberate switch, or the old"), _i == 0);
}

TEST(a_test_copy_at_the_address_of_a_member_is_to_be_stopped)
{
    strcpy(cluster.id, "c");
    strcpy(cluster.nodes[2].cluster, "copy");
    cluster.nodes[2].keys = 1;
    cluster.nodes[2].lineage = (struct lineage){ .founded_ms = 1, .purpose = PURPOSE_COPY };
    cluster.members[2].health = HEALTH_DOWN;
    expect(2, 1, "http://h:8003 is a test copy from holdfast recover --copy; stop it");
    ck_assert_uint_eq(count_text("two clusters") + count_text("finish that restore"), 0);
}

LOOP_TEST(only_a_surviving_learner_is_advised_to_take_over, 0, 2)
{
    take_down(0);
    take_down(1);
    cluster.from_leader = false;
    strcpy(cluster.nodes[2].leader, "");
    strcpy(cluster.members[2].role, _i == 0 ? "voter" : "learner");
    doctor_diagnose(&report, &cluster);
    fflush(report.out);
    ck_assert_uint_eq(count_text("--take-over on it, as in docs/operations/standby.md"), _i == 1);
}

TEST(a_copy_is_no_successor_even_if_production_has_no_leader)
{
    static struct observed_cluster copy;
    strcpy(cluster.id, "c");
    cluster.from_leader = false;
    cluster.nodes[0].leader[0] = cluster.nodes[1].leader[0] = '\0';
    strcpy(cluster.nodes[2].cluster, "copy");
    cluster.nodes[2].lineage = (struct lineage){ .founded_ms = 1, .purpose = PURPOSE_COPY };
    copy = cluster;
    strcpy(copy.id, "copy");
    copy.n_members = 1;
    ck_assert(doctor_is_better_cluster(&cluster, &copy));
    doctor_diagnose(&report, &copy);
    fflush(report.out);
    ck_assert_uint_eq(count_text("still belongs to the old cluster"), 0);
}
