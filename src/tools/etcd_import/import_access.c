/* import_access.c - makes sure that a copy from etcd to Holdfast, or back, gives no client more
 * rights to the data than it had before.
 *
 * If the source requires authentication or client certificates, the destination must require them
 * before it receives the first key.  Otherwise anyone could get the keys by downloading a backup
 * from the destination, because backups work even during an import.
 *
 * Users and roles are copied only in the last step of the import (the cut-over).  etcd offers no
 * way to watch them for changes, so an earlier copy could keep rights that have since been
 * revoked. */
#include <tools/etcd_import/import_access.h>

#include <api/etcd/etcd.pb-c.h>
#include <auth/auth.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <tools/etcd_import/import.h>
#include <tools/etcd_import/import_survey.h>

#include <stdio.h>
#include <string.h>

/* Prints a command line for the user to paste.  It consists of the text `start`, the flags for
 * connecting to the server `to`, and the text `end`.  Those flags have the same names in etcdctl
 * and in holdfast. */
static void print_command(FILE *out, const char *start, const struct etcd *to, const char *end)
{
    const char *const flags[][2] = { { " --endpoints=", to->url },
                                     { " --cacert=", to->config.cacert },
                                     { " --cert=", to->config.cert },
                                     { " --key=", to->config.key } };
    fprintf(out, "    %s", start);
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (flags[i][1] != NULL)
            text_shell_word(out, flags[i][0], slice_text(flags[i][1]), false);
    fputs(end, out);
}

/* ---- Refusing a destination that is less protected than the source */

int import_read_protection(struct etcd *etcd, struct protection *out)
{
    for (uint64_t since_ms = 0; !etcd_protection(etcd, etcd->url, out);)
        if (!etcd_should_retry(etcd, &since_ms))
            return import_fail_etcd(etcd);
    return COMMAND_OK;
}

static void advise_authentication(const struct etcd *to)
{
    bool needs_token = to->db != NULL && to->config.token == NULL;
    fputs("Enable authentication:\n", stderr);
    if (needs_token)
        print_command(stderr, "(umask 077; holdfast token create etcd-import --role=root", to,
                      " >import.token)\n");
    print_command(stderr, "etcdctl", to, " user add root\n");
    print_command(stderr, "etcdctl", to, " user grant-role root root\n");
    print_command(stderr, "etcdctl", to, " auth enable\n");
    const char *new_flags = "";
    if (needs_token)
        new_flags = " with --token-file=import.token, and delete that token after the move";
    else if (to->db == NULL)
        new_flags = " with --etcd-user=root and --etcd-password-file";
    fprintf(stderr, "Then run this command again%s.\n", new_flags);
}

/* Refuses to copy keys to a cluster that is less protected than the source.  `found` is what the
 * destination's member at `url` requires of clients, and `wanted` is what the source requires.
 * Client certificates are no substitute for user accounts, because every client with a certificate
 * would have full access. */
static int check_member(const struct move *move, struct protection wanted, const char *url,
                        struct protection found)
{
    if (found.user || (found.certificate && !wanted.user))
        return COMMAND_OK;
    fprintf(stderr,
            "holdfast: %s requires %s, but %s at %s does not: %s could read and change all keys\n",
            etcd_label(move->from), wanted.user ? "authentication" : "client certificates",
            etcd_label(move->to), url,
            found.certificate ? "any client with a certificate" : "anyone");
    if (wanted.user)
        advise_authentication(move->to);
    else
        fprintf(stderr, "Restart every member with TLS, %s.\n",
                move->to->db != NULL ? "--tls-client-ca and --tls-client-required"
                                     : "--trusted-ca-file and --client-cert-auth");
    fputs("To copy the keys there anyway, give --allow-open.\n", stderr);
    return IMPORT_REFUSED;
}

/* Checks that the destination cluster's members refuse unknown clients as strictly as the source
 * cluster does (`wanted`).  Each member may have been started with different flags.  The member at
 * `move->to->url` was already checked, and is skipped.  If a member does not respond, this function
 * only prints a warning, so that a dead member cannot prevent the copy. */
static int check_other_members(const struct move *move, struct protection wanted)
{
    struct protection found;
    Etcd__MembersResponse *list = etcd_members(move->to);
    int status = list != NULL ? COMMAND_OK : import_fail_etcd(move->to);
    for (size_t i = 0; status == COMMAND_OK && i < list->n_members; i++) {
        for (size_t j = 0; status == COMMAND_OK && j < list->members[i]->n_clienturls; j++) {
            const char *url = list->members[i]->clienturls[j];
            if (strcmp(url, move->to->url) == 0)
                continue;
            if (etcd_protection(move->to, url, &found))
                status = check_member(move, wanted, url, found);
            else
                fprintf(
                    stderr,
                    "holdfast: cannot check that the member at %s refuses unknown clients: %s\n",
                    url, move->to->error.why.text);
        }
    }
    etcd_free(list);
    return status;
}

static int check_protection(struct move *move)
{
    struct protection wanted, found;
    int status = import_read_protection(move->from, &wanted);
    if (status != COMMAND_OK || !(wanted.user || wanted.certificate))
        return status;
    status = import_read_protection(move->to, &found);
    if (status == COMMAND_OK)
        status = check_member(move, wanted, move->to->url, found);
    /* This function can run repeatedly.  Check the destination cluster's other members only the
     * first time, because each member that is down costs a timeout. */
    if (status != COMMAND_OK || move->has_checked_members)
        return status;
    move->has_checked_members = true;
    return check_other_members(move, wanted);
}

/* ---- Checking and copying users and roles */

static bool has_accounts(const struct move *move)
{
    return move->source.n_users + move->source.n_roles > 0;
}

static int refuse_accounts(const struct etcd *side)
{
    return command_fail(IMPORT_REFUSED, "change or delete that in %s first, or give --skip-users",
                        etcd_label(side));
}

int import_check_access(struct move *move)
{
    int status = move->allows_open ? COMMAND_OK : check_protection(move);
    if (status == COMMAND_OK && !move->skips_users)
        status = accounts_read(move->from, &move->source);
    if (status != COMMAND_OK || !has_accounts(move))
        return status;
    if (!accounts_fit(&move->source))
        return refuse_accounts(move->from);
    status = accounts_read(move->to, &move->existing);
    if (status == COMMAND_OK && !accounts_can_merge(&move->source, &move->existing))
        return refuse_accounts(move->to);
    return status;
}

static void list_existing_users(const struct move *move, bool in_source, const char *title)
{
    size_t n = 0;
    for (size_t i = 0; i < move->existing.n_users; i++) {
        const char *name = move->existing.users[i].name;
        if ((accounts_find_user(&move->source, name) != NULL) != in_source)
            continue;
        fputs(n == 0 ? title : ", ", stdout);
        n++;
        text_quote(stdout, slice_text(name), IMPORT_SHOWN_MAX);
    }
    if (n > 0)
        putchar('\n');
}

int import_copy_access(struct move *move)
{
    const struct accounts *source = &move->source;
    int status = import_check_access(move);
    if (status != COMMAND_OK || !has_accounts(move))
        return status;
    move->has_added_users = true;
    status = accounts_add(move->to, source);
    if (status != COMMAND_OK)
        return status;
    printf("copied %s and %s\n", COUNTED(source->n_users, "user"),
           COUNTED(source->n_roles, "role"));
    list_existing_users(move, true, "users that existed already, and keep their credentials: ");
    list_existing_users(move, false, "other users that exist, and keep their roles: ");
    return COMMAND_OK;
}

static void print_user_command(const struct etcd *to, bool needs_login, const char *verb,
                               const char *name)
{
    print_command(stdout, "etcdctl", to, needs_login ? " --user=root user " : " user ");
    fputs(verb, stdout);
    text_shell_word(stdout, name[0] == '-' ? " -- " : " ", slice_text(name), false);
    putchar('\n');
}

void import_advise_passwords(const struct move *move)
{
    struct protection found = { 0 };
    bool has_printed_title = false;
    for (size_t i = 0; i < move->source.n_users; i++) {
        char *name = move->source.users[i].name;
        if (accounts_find_user(&move->existing, name) != NULL ||
            (move->from->db == NULL && !etcd_user_has_password(move->from, name)))
            continue;
        if (!has_printed_title) {
            has_printed_title = true;
            etcd_protection(move->to, move->to->url, &found);
            printf("these users need a new password%s:\n",
                   move->has_added_users ? ""
                                         : "; add them now, and the cut-over grants their roles");
            if (found.user && accounts_find_user(&move->existing, AUTH_ROOT) == NULL)
                puts("    # log in with the root token as root's password");
        }
        bool exists = move->has_added_users;
        /* `etcdctl user add a:b` would create the user "a" with the password "b".  --no-password
         * prevents that.  So a name with a colon takes two commands: `add --no-password`, and then
         * `passwd`. */
        if (!exists && strchr(name, ':') != NULL) {
            print_user_command(move->to, found.user, "add --no-password", name);
            exists = true;
        }
        print_user_command(move->to, found.user, exists ? "passwd" : "add", name);
    }
}
