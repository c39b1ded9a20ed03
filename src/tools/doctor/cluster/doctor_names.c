/* doctor_names.c - reports members that have the same name, which happens when machines are cloned
 * from one template.  It also makes sure that the commands that doctor suggests do not use an
 * ambiguous name. */
#include <tools/doctor/cluster/doctor_names.h>

#include <node/situation.h>
#include <tools/advice.h>

#include <stdio.h>
#include <string.h>

static bool have_same_name(const struct observed_member *a, const struct observed_member *b)
{
    return a->name[0] != '\0' && strcmp(a->name, b->name) == 0;
}

const char *doctor_member_argument(const struct observed_cluster *cluster,
                                   const struct observed_member *member)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *other = &cluster->members[i];
        if (other != member && (strcmp(member_label(member), other->name) == 0 ||
                                strcmp(member_label(member), other->raft_addr) == 0))
            return member->id;
    }
    return member_label(member);
}

/* Returns true for a learner or a leaving member.  Such a member may be replacing another, or being
 * replaced.  The two may then have the same name for a time, and that is not a fault. */
static bool is_part_of_replacement(const struct observed_member *member)
{
    return !doctor_is_voter(member) || strcmp(member->role, "leaving") == 0;
}

static void report_shared_name(struct report *report, const struct observed_member *first,
                               const struct observed_member *second)
{
    warning(report, second->name,
            ADVICE(SITUATION_SHARED_NAME, .address = second->raft_addr, .join = first->raft_addr,
                   .node = second->id),
            "the members at %s and %s share this name, so commands need their ids",
            first->raft_addr, second->raft_addr);
}

/* The first member with a name may keep it, and the report advises renaming the others. */
void doctor_check_names(struct report *report, const struct observed_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct observed_member *member = &cluster->members[i];
        for (uint32_t j = 0; j < i && !is_part_of_replacement(member); j++) {
            const struct observed_member *earlier = &cluster->members[j];
            if (!is_part_of_replacement(earlier) && have_same_name(earlier, member)) {
                report_shared_name(report, earlier, member);
                break;
            }
        }
    }
}
