/* test_directory.c - a data directory is created if it is missing, opened if it is ours, and
 * otherwise refused untouched, with advice. */
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <storage/datadir/handover_request.h>
#include <storage/value_checksum.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static char base[64], path[128];
static struct error_text message;
static struct identity identity;

static void setup(void)
{
    make_temporary(base);
    snprintf(path, sizeof path, "%s/node1", base);
    identity = identity_example();
}

static void teardown(void)
{
    remove_tree(base);
}

static void path_in_directory(char out[256], const char *name)
{
    snprintf(out, 256, "%s/%s", path, name);
}

/* Opens and closes; fails the test unless it goes well.  True: it was created. */
static bool must_open(void)
{
    struct data_directory *dir;
    enum err err = data_directory_open(path, &identity, CHECK_NONE, &dir, &message);
    ck_assert_msg(err == OK, "%s", message.text);
    bool created = dir->created;
    data_directory_close(dir);
    return created;
}

static void expect_message(const char *part)
{
    ck_assert_msg(strstr(message.text, part) != NULL, "\"%s\" does not say \"%s\"", message.text,
                  part);
}

static void expect_refused(enum err expected, const char *part)
{
    struct data_directory *dir;
    struct identity asked = identity;
    enum err err = data_directory_open(path, &asked, CHECK_NONE, &dir, &message);
    ck_assert_msg(err == expected, "expected %s, got %s: %s", err_name(expected), err_name(err),
                  message.text);
    expect_message(part);
    ck_assert_msg(strstr(message.text, "; ") != NULL, "\"%s\" does not say what to do",
                  message.text);
}

static void make_file(const char *name, const char *text)
{
    char full[256];
    path_in_directory(full, name);
    FILE *file = fopen(full, "w");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
}

static void make_folder(const char *name)
{
    char full[256];
    path_in_directory(full, name);
    ck_assert_int_eq(mkdir(full, 0755), 0);
}

static bool exists(const char *name)
{
    char full[256];
    path_in_directory(full, name);
    return access(full, F_OK) == 0;
}

static unsigned count_names(void)
{
    unsigned n = 0;
    DIR *dir = opendir(path);
    ck_assert_ptr_nonnull(dir);
    while (readdir(dir) != NULL)
        n++;
    closedir(dir);
    return n - 2;
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown);

/* ---- creation */

TEST(a_directory_is_created_with_its_parents)
{
    snprintf(path, sizeof path, "%s/a//b/c/", base);
    ck_assert(must_open());
    ck_assert(exists("log/data.mdb") && exists("state/data.mdb") && exists("LOCK"));
    ck_assert(!exists("creating"));
    ck_assert(!must_open());
}

TEST(an_empty_directory_is_used)
{
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_folder("lost+found"); /* it may be the root of a disk */
    ck_assert(must_open());
    ck_assert(!must_open());
}

TEST(the_data_directory_id_is_generated_once)
{
    unsigned char first[INCARNATION_SIZE], none[INCARNATION_SIZE] = { 0 };
    must_open();
    memcpy(first, identity.incarnation, INCARNATION_SIZE);
    ck_assert_mem_ne(first, none, INCARNATION_SIZE);
    memset(identity.incarnation, 0, INCARNATION_SIZE);
    must_open();
    ck_assert_mem_eq(identity.incarnation, first, INCARNATION_SIZE);
    snprintf(path, sizeof path, "%s/other", base);
    must_open();
    ck_assert_mem_ne(identity.incarnation, first, INCARNATION_SIZE);
}

/* ---- refusing */

TEST(a_file_in_the_path_is_reported)
{
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_file("file", "x");
    snprintf(path + strlen(path), sizeof path - strlen(path), "/file");
    expect_refused(ERR_FOREIGN, "is a file");
    snprintf(path + strlen(path), sizeof path - strlen(path), "/deeper");
    expect_refused(ERR_FOREIGN, "is a file");
}

TEST(a_directory_with_unrelated_files_is_used)
{
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_file("thesis.tex", "years of work");
    ck_assert(must_open() && exists("thesis.tex"));
}

TEST(an_unrelated_log_folder_is_refused)
{
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_folder("log"); /* as /var has one */
    make_file("log/messages", "hello");
    expect_refused(ERR_FOREIGN, "\"log\"");
    make_folder("state");
    expect_refused(ERR_FOREIGN, "\"log\"");
    ck_assert_uint_eq(count_names(), 2);
}

TEST(an_unrelated_folder_with_the_staging_name_is_refused)
{
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_folder("creating");
    expect_refused(ERR_FOREIGN, "\"creating\"");
    make_file("LOCK", "");
    make_file("creating/poem", "o");
    expect_refused(ERR_FOREIGN, "creating");
    ck_assert(exists("creating/poem"));
}

TEST(another_programs_lmdb_is_refused)
{
    char full[256];
    MDB_env *env;
    ck_assert_int_eq(mkdir(path, 0755), 0);
    make_folder("log");
    make_folder("state");
    path_in_directory(full, "log");
    ck_assert_int_eq(mdb_env_create(&env), 0);
    ck_assert_int_eq(mdb_env_open(env, full, 0, 0640), 0);
    mdb_env_close(env);
    expect_refused(ERR_FOREIGN, "not Holdfast's");
}

/* Runs `fn` as a user who owns nothing; root may write anywhere. */
static void as_nobody(void (*fn)(void))
{
    int status;
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        if (geteuid() == 0 && (setgid(65534) != 0 || setuid(65534) != 0))
            _exit(1);
        fn();
        _exit(0);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(status, 0);
}

static void expect_within(enum err expected, const char *part, const char *advice)
{
    struct data_directory *dir;
    enum err err = data_directory_open(path, &identity, CHECK_NONE, &dir, &message);
    if (err != expected || strstr(message.text, part) == NULL ||
        strstr(message.text, advice) == NULL) {
        fprintf(stderr, "%s: %s\n", err_name(err), message.text);
        _exit(1);
    }
}

static void expect_permission_denied(void)
{
    expect_within(ERR_IO, "Permission denied", "--data-dir");
}

static void expect_other_owner(void)
{
    expect_within(ERR_FOREIGN, "belongs to the user root", "chown -R nobody ");
}

TEST(missing_permissions_are_reported)
{
    ck_assert_int_eq(chmod(base, 0555), 0);
    as_nobody(expect_permission_denied); /* cannot be made */
    ck_assert_int_eq(chmod(base, 0755), 0);
    ck_assert_int_eq(mkdir(path, 0555), 0);
    as_nobody(geteuid() == 0 ? expect_other_owner : expect_permission_denied); /* empty */
    ck_assert_int_eq(chmod(path, 0755), 0);
    must_open();
    ck_assert_int_eq(chmod(path, 0755), 0);
    if (geteuid() == 0)
        as_nobody(expect_other_owner);
    ck_assert_int_eq(chmod(path, 0000), 0);
    as_nobody(expect_permission_denied);
    ck_assert_int_eq(chmod(path, 0755), 0);
}

static unsigned mode_of(const char *file)
{
    struct stat found;
    ck_assert_int_eq(stat(file, &found), 0);
    return found.st_mode & 0777;
}

TEST(files_are_private_regardless_of_the_umask)
{
    char command[256];
    umask(0);
    must_open();
    snprintf(command, sizeof command, "! find '%s' -perm /077 | grep . >&2", path);
    ck_assert_int_eq(system(command), 0);
}

TEST(other_users_lose_access_to_the_directory)
{
    must_open();
    ck_assert_uint_eq(mode_of(path), 0700);
    ck_assert_int_eq(chmod(path, 0750), 0); /* opened for a group */
    must_open();
    ck_assert_uint_eq(mode_of(path), 0750);
    ck_assert_int_eq(chmod(path, 0755), 0); /* made by hand before the first start */
    must_open();
    ck_assert_uint_eq(mode_of(path), 0750);
    ck_assert_int_eq(chmod(path, 0757), 0);
    must_open();
    ck_assert_uint_eq(mode_of(path), 0750);
    char planted[256], command[256];
    path_in_directory(planted, "state/data.mdb");
    if (chown(planted, 5001, 5001) != 0)
        return; /* needs root */
    ck_assert_int_eq(chmod(path, 0757), 0);
    snprintf(command, sizeof command, "chown -R root %s", path);
    expect_refused(ERR_FOREIGN, command);
    ck_assert_int_eq(system(command), 0);
    must_open();
}

TEST(a_path_that_is_too_long_or_empty_is_refused)
{
    struct data_directory *dir;
    char *longest = malloc(5000);
    memset(longest, 'a', 4999);
    longest[4999] = '\0';
    ck_assert_int_eq(data_directory_open(longest, &identity, CHECK_NONE, &dir, &message), ERR_IO);
    ck_assert_int_eq(data_directory_open("", &identity, CHECK_NONE, &dir, &message), ERR_IO);
    free(longest);
}

/* ---- identity */

TEST(another_node_name_is_refused)
{
    must_open();
    snprintf(identity.name, sizeof identity.name, "node2");
    expect_refused(ERR_FOREIGN, "the node named node1, not to node2");
    expect_message(path);
}

TEST(another_raft_address_is_refused)
{
    must_open();
    snprintf(identity.raft_addr, sizeof identity.raft_addr, "127.0.0.1:9009");
    expect_refused(ERR_FOREIGN, "127.0.0.1:9001, not to 127.0.0.1:9009");
}

TEST(another_member_list_is_refused)
{
    must_open();
    snprintf(identity.members, sizeof identity.members, "127.0.0.1:9001,127.0.0.1:9002");
    expect_refused(ERR_FOREIGN, "127.0.0.1:9003, not to 127.0.0.1:9001,127.0.0.1:9002");
}

TEST(the_error_for_a_long_member_list_keeps_its_hint)
{
    memset(identity.members, 'm', META_TEXT_MAX - 1);
    must_open();
    memset(identity.members, 'n', META_TEXT_MAX - 1);
    expect_refused(ERR_FOREIGN, "--peers");
}

TEST(another_cluster_id_is_refused)
{
    must_open();
    identity.cluster++;
    expect_refused(ERR_FOREIGN, "1122334455667788, not to 1122334455667789");
}

TEST(another_node_id_is_refused)
{
    must_open();
    identity.id++;
    expect_refused(ERR_FOREIGN, "00000000000000a1, not to 00000000000000a2");
}

static void put_raw(const char *environment, const char *key, const char *text)
{
    char full[256];
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    path_in_directory(full, environment);
    ck_assert_int_eq(mdb_env_create(&env), 0);
    ck_assert_int_eq(mdb_env_set_maxdbs(env, 8), 0);
    ck_assert_int_eq(mdb_env_open(env, full, 0, 0640), 0);
    ck_assert_int_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    ck_assert_int_eq(mdb_dbi_open(txn, "meta", 0, &dbi), 0);
    char copy[64], name[64];
    snprintf(copy, sizeof copy, "%s", text);
    snprintf(name, sizeof name, "%s", key);
    MDB_val k = { strlen(name), name }, v = { strlen(copy), copy };
    ck_assert_int_eq(mdb_put(txn, dbi, &k, &v, 0), 0);
    ck_assert_int_eq(mdb_txn_commit(txn), 0);
    mdb_env_close(env);
}

static void put_format(const char *environment, const char *text)
{
    unsigned char stored[64] = { 0 };
    value_store(TABLE_META, slice_text("format"), slice_text(text), stored);
    put_raw(environment, "format", (const char *)stored);
}

TEST(an_unknown_format_is_refused)
{
    must_open();
    put_format("state", "holdfast-state 99");
    expect_refused(ERR_FOREIGN, "\"holdfast-state 99\"");
    put_format("log", "holdfast-log 2");
    expect_refused(ERR_FOREIGN, "\"holdfast-log 2\"");
}

TEST(an_invalid_data_directory_id_is_corruption)
{
    must_open();
    put_raw("log", "incarnation", "xyz");
    expect_refused(ERR_CORRUPT, "incarnation");
}

TEST(a_state_database_of_another_log_is_refused)
{
    char here[256], other[256];
    must_open();
    snprintf(path, sizeof path, "%s/other", base);
    must_open();
    path_in_directory(other, "state");
    snprintf(path, sizeof path, "%s/node1", base);
    path_in_directory(here, "state");
    remove_tree(here);
    ck_assert_int_eq(rename(other, here), 0);
    expect_refused(ERR_CORRUPT, "a different log");
}

/* ---- missing files */

TEST(a_missing_folder_is_not_recreated)
{
    char full[256];
    must_open();
    path_in_directory(full, "state");
    remove_tree(full);
    expect_refused(ERR_CORRUPT, "lost its folder state");
    teardown();
    setup();
    must_open();
    path_in_directory(full, "log"); /* if recreated, the node could vote twice */
    remove_tree(full);
    expect_refused(ERR_CORRUPT, "lost its folder log");
    ck_assert(exists("state/data.mdb"));
}

TEST(a_missing_or_corrupt_file_is_not_recreated)
{
    char full[256];
    must_open();
    make_file("state/data.mdb", "");
    expect_refused(ERR_CORRUPT, "state/data.mdb is missing or empty");
    path_in_directory(full, "state/data.mdb");
    unlink(full);
    expect_refused(ERR_CORRUPT, "state/data.mdb is missing or empty");
    char *noise = malloc(20000);
    memset(noise, 'n', 19999);
    noise[19999] = '\0';
    make_file("log/data.mdb", noise);
    free(noise);
    expect_refused(ERR_CORRUPT, "not an LMDB file");
}

TEST(additional_files_are_ignored)
{
    must_open();
    make_file("NOTES", "mine");
    ck_assert(!must_open());
    ck_assert(exists("NOTES"));
}

TEST(a_directory_without_its_lock_file_opens)
{
    char full[256];
    must_open();
    path_in_directory(full, "LOCK");
    unlink(full);
    ck_assert(!must_open());
}

/* ---- the lock */

static pid_t hold_in_child(int ready[2])
{
    ck_assert_int_eq(pipe(ready), 0);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid > 0)
        return pid;
    struct data_directory *dir;
    if (data_directory_open(path, &identity, CHECK_NONE, &dir, &message) != OK ||
        write(ready[1], "x", 1) != 1)
        _exit(1);
    for (;;)
        pause();
}

TEST(a_locked_directory_reports_the_pid_of_its_holder)
{
    int ready[2];
    char byte, expected[64];
    pid_t pid = hold_in_child(ready);
    close(ready[1]);
    ck_assert_int_eq(read(ready[0], &byte, 1), 1);
    snprintf(expected, sizeof expected, "in use by process %ld;", (long)pid);
    expect_refused(ERR_LOCKED, expected);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    ck_assert(!must_open()); /* the lock died with its holder */
    close(ready[0]);
}

TEST(one_process_cannot_open_a_directory_twice)
{
    struct data_directory *dir;
    ck_assert_int_eq(data_directory_open(path, &identity, CHECK_NONE, &dir, &message), OK);
    expect_refused(ERR_LOCKED, "in use by process");
    data_directory_close(dir);
    ck_assert(!must_open());
}

/* Any process that can read LOCK can place a read lock on it, and must not pause the node. */
TEST(only_a_write_lock_requests_the_release_of_a_directory)
{
    struct data_directory *dir;
    char full[256];
    ck_assert_int_eq(data_directory_open(path, &identity, CHECK_NONE, &dir, &message), OK);
    path_in_directory(full, "LOCK");
    int tool = open(full, O_RDWR), reader = open(full, O_RDONLY);
    ck_assert_int_eq(write(tool, "?", 1), 1);
    /* The node locks bytes 0 and 1.  This lock covers all later bytes. */
    struct flock lock = { .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = 2 };
    ck_assert_int_eq(fcntl(reader, F_OFD_SETLK, &lock), 0);
    ck_assert(!handover_is_requested(dir));
    ck_assert(!handover_is_pending(path));
    close(reader);

    lock.l_type = F_WRLCK;
    ck_assert_int_eq(fcntl(tool, F_OFD_SETLK, &lock), 0);
    ck_assert(handover_is_requested(dir));
    data_directory_close(dir);
    ck_assert(handover_is_pending(path));
    close(tool);
}

/* ---- how it is opened */

TEST(no_descriptor_leaks_into_other_programs)
{
    struct harness h;
    harness_init(&h, KIND_LMDB);
    unsigned seen = 0;
    for (int fd = 3; fd < 256; fd++) {
        char link[64], target[256];
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        ssize_t size = readlink(link, target, sizeof target - 1);
        if (size < 0)
            continue;
        target[size] = '\0';
        if (strncmp(target, h.dir, strlen(h.dir)) != 0)
            continue;
        ck_assert_msg((fcntl(fd, F_GETFD) & FD_CLOEXEC) != 0, "%s is not O_CLOEXEC", target);
        seen++;
    }
    ck_assert_uint_ge(seen, 7); /* LOCK, and lock, data and meta descriptors of two */
    harness_fini(&h);
}

static pid_t read_in_child(MDB_env **env, const char *full)
{
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid > 0)
        return pid;
    MDB_txn *txn;
    if (mdb_env_create(env) != 0 || mdb_env_open(*env, full, 0, 0640) != 0 ||
        mdb_txn_begin(*env, NULL, MDB_RDONLY, &txn) != 0)
        _exit(1);
    for (;;)
        pause();
}

static int readers_in(const char *full)
{
    char command[300];
    int n = -1;
    snprintf(command, sizeof command, "mdb_stat -r %s/log | grep -c '^ *[0-9]'", full);
    FILE *out = popen(command, "r");
    ck_assert_ptr_nonnull(out);
    ck_assert_int_eq(fscanf(out, "%d", &n), 1);
    pclose(out);
    return n;
}

TEST(dead_lmdb_readers_are_cleared_at_the_start)
{
    char full[256];
    MDB_env *env;
    if (system("command -v mdb_stat >/dev/null") != 0)
        return; /* needs lmdb-utils */
    must_open();
    path_in_directory(full, "log");
    pid_t alive = read_in_child(&env, full), dead = read_in_child(&env, full);
    for (unsigned i = 0; readers_in(path) < 2; i++) {
        ck_assert_uint_lt(i, HANG_MS / 10);
        usleep(10000);
    }
    ck_assert_int_eq(kill(dead, SIGKILL), 0);
    ck_assert_int_eq(waitpid(dead, NULL, 0), dead);
    ck_assert_int_eq(readers_in(path), 2); /* not noticed yet: its pages would stay pinned */
    must_open();
    ck_assert_int_eq(readers_in(path), 1);
    ck_assert_int_eq(kill(alive, SIGKILL), 0);
    ck_assert_int_eq(waitpid(alive, NULL, 0), alive);
}

TEST(mdb_dump_shows_term_and_vote_of_a_running_node)
{
    struct harness h;
    char command[200], line[1024], text[4096] = "";
    if (system("command -v mdb_dump >/dev/null") != 0)
        return; /* needs lmdb-utils */
    harness_init(&h, KIND_LMDB);
    struct log_job *job = log_job_new(0, 0);
    job_vote(job, 7, 0xa1);
    submit(&h, job);
    wait_log(&h, 1);
    snprintf(command, sizeof command, "mdb_dump -p -s meta %s/log", h.dir);
    FILE *out = popen(command, "r");
    ck_assert_ptr_nonnull(out);
    while (fgets(line, sizeof line, out) != NULL)
        strncat(text, line, sizeof text - strlen(text) - 1);
    ck_assert_int_eq(pclose(out), 0);
    ck_assert_msg(strstr(text, " term\n 7 #") != NULL, "%s", text);
    ck_assert_msg(strstr(text, " vote\n 00000000000000a1 #") != NULL, "%s", text);
    harness_fini(&h);
}
