/* revocation.c - a certificate is revoked if any list by its issuer's key has its serial number.
 * Only a suspension (certificateHold) can end, by a later list of the same scope.
 *
 * OpenSSL's own check asks for more: a proof that each certificate is not revoked, by a current
 * list with the right scope.  A list that is expired, early by our clock, or for another
 * distribution point then refuses every connection, and the cluster stops.  Our lists come from the
 * operator, as the authorities do, so we check them once, when they are loaded. */
#include <tls/revocation.h>

#include <base/panic.h>
#include <tls/x509_files.h>

#include <openssl/err.h>
#include <openssl/x509v3.h>

enum { ISSUERS_ABOVE_ANCHOR_MAX = 16 }; /* Authorities that sign each other form a cycle. */

static AUTHORITY_KEYID *signer_of(const X509_CRL *list)
{
    return X509_CRL_get_ext_d2i(list, NID_authority_key_identifier, NULL, NULL);
}

/* Two authorities may have the same name and the same serial numbers.  `issuer` may be NULL. */
static bool is_of_same_key(X509_CRL *list, X509 *certificate, const X509 *issuer)
{
    AUTHORITY_KEYID *signer = signer_of(list);
    const ASN1_OCTET_STRING *key = X509_get0_authority_key_id(certificate);
    bool has_ids = signer != NULL && signer->keyid != NULL && key != NULL;
    bool is_same = has_ids ? ASN1_OCTET_STRING_cmp(signer->keyid, key) == 0 : issuer == NULL;
    AUTHORITY_KEYID_free(signer);
    ERR_set_mark();
    is_same = is_same || (issuer != NULL && X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1);
    ERR_pop_to_mark();
    return is_same;
}

/* ---- complete lists and delta lists (RFC 5280, section 5.2.4) */

static bool is_delta(const X509_CRL *list)
{
    return X509_CRL_get_ext_by_NID(list, NID_delta_crl, -1) >= 0;
}

static bool has_same_extension(const X509_CRL *a, const X509_CRL *b, int nid)
{
    X509_EXTENSION *of_a = X509_CRL_get_ext(a, X509_CRL_get_ext_by_NID(a, nid, -1));
    X509_EXTENSION *of_b = X509_CRL_get_ext(b, X509_CRL_get_ext_by_NID(b, nid, -1));
    if (of_a == NULL || of_b == NULL)
        return of_a == of_b;
    return ASN1_OCTET_STRING_cmp(X509_EXTENSION_get_data(of_a), X509_EXTENSION_get_data(of_b)) == 0;
}

/* Lists of one issuer, key and scope share a sequence of numbers (sections 5.2.3 and 6.3.3). */
static bool is_same_series(const X509_CRL *a, const X509_CRL *b)
{
    return X509_CRL_cmp(a, b) == 0 && /* It compares the issuers. */
           has_same_extension(a, b, NID_authority_key_identifier) &&
           has_same_extension(a, b, NID_issuing_distribution_point);
}

/* Returns true if the number of `list` exceeds the number `nid` of `other` by at least `margin`,
 * which is 0 or 1.  Returns false if either number is missing. */
static bool is_numbered_from(const X509_CRL *list, const X509_CRL *other, int nid, int margin)
{
    ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
    ASN1_INTEGER *bound = X509_CRL_get_ext_d2i(other, nid, NULL, NULL);
    bool is_from = number != NULL && bound != NULL && ASN1_INTEGER_cmp(number, bound) >= margin;
    ASN1_INTEGER_free(number);
    ASN1_INTEGER_free(bound);
    return is_from;
}

static bool is_later(const X509_CRL *list, const X509_CRL *other)
{
    return is_numbered_from(list, other, NID_crl_number, 1);
}

/* Returns true if `complete` has all that `delta` leaves out. */
static bool is_base_of(const X509_CRL *complete, const X509_CRL *delta)
{
    return !is_delta(complete) && is_same_series(complete, delta) &&
           is_numbered_from(complete, delta, NID_delta_crl, 0);
}

/* ---- checking a certificate */

enum listing { UNLISTED, RELEASED, ON_HOLD, REVOKED };

static enum listing listing_of(X509_CRL *list, X509 *certificate)
{
    X509_REVOKED *entry;
    int found = X509_CRL_get0_by_cert(list, &entry, certificate);
    if (found != 1)
        return found == 0 ? UNLISTED : RELEASED; /* The reason is removeFromCRL. */
    ASN1_ENUMERATED *reason = X509_REVOKED_get_ext_d2i(entry, NID_crl_reason, NULL, NULL);
    bool is_hold = reason != NULL && ASN1_ENUMERATED_get(reason) == CRL_REASON_CERTIFICATE_HOLD;
    ASN1_ENUMERATED_free(reason);
    return is_hold ? ON_HOLD : REVOKED;
}

/* A failed reload adds lists that revocation_check has refused.  Those may revoke, but only a list
 * with a good signature may end a suspension.  Without `issuer`, there is no key to check it. */
static bool may_release(X509_CRL *list, const X509 *issuer)
{
    ERR_set_mark();
    bool may = issuer == NULL || X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1;
    ERR_pop_to_mark();
    return may;
}

/* Returns true if the newest complete list and its newest delta list, taken together, are later
 * than `holding` and no longer have the certificate (section 6.3.3, steps i to k). */
static bool has_hold_ended(X509_CRL *holding, const STACK_OF(X509_CRL) *lists, X509 *certificate,
                           const X509 *issuer)
{
    X509_CRL *complete = NULL;
    for (int i = 0; i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        if (!is_delta(list) && is_same_series(list, holding) &&
            (complete == NULL ? is_numbered_from(list, list, NID_crl_number, 0)
                              : is_later(list, complete)) &&
            may_release(list, issuer))
            complete = list;
    }
    X509_CRL *newest = complete;
    for (int i = 0; complete != NULL && i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        if (is_base_of(complete, list) && is_later(list, newest) && may_release(list, issuer))
            newest = list;
    }
    if (newest == NULL || !is_later(newest, holding))
        return false;
    enum listing listing = listing_of(newest, certificate);
    return (listing != UNLISTED ? listing : listing_of(complete, certificate)) <= RELEASED;
}

static bool is_listed(const X509_STORE_CTX *verification, X509 *certificate, const X509 *issuer)
{
    STACK_OF(X509_CRL) *lists =
        X509_STORE_CTX_get1_crls(verification, X509_get_issuer_name(certificate));
    bool found = false;
    for (int i = 0; !found && i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        enum listing listing = listing_of(list, certificate);
        found = listing >= ON_HOLD && is_of_same_key(list, certificate, issuer) &&
                (listing == REVOKED || !has_hold_ended(list, lists, certificate, issuer));
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    return found;
}

/* A chain ends at its first trusted authority, but one above that may be the revoked one.  What the
 * other side presents above it proves nothing, because a thief would leave it out. */
static bool is_listed_from_anchor(X509_STORE_CTX *verification, X509 *anchor)
{
    for (int i = 0; anchor != NULL && i < ISSUERS_ABOVE_ANCHOR_MAX; i++) {
        X509 *issuer = NULL;
        if (X509_self_signed(anchor, 0) == 1)
            return is_listed(verification, anchor, anchor);
        if (X509_STORE_CTX_get1_issuer(&issuer, verification, anchor) != 1)
            issuer = NULL;
        X509_free(issuer); /* The store keeps its reference. */
        if (is_listed(verification, anchor, issuer))
            return true;
        anchor = issuer;
    }
    return false;
}

static int check_chain(X509_STORE_CTX *verification)
{
    const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(verification);
    int n = sk_X509_num(chain);
    bool is_revoked = is_listed_from_anchor(verification, sk_X509_value(chain, n - 1));
    for (int i = 0; !is_revoked && i + 1 < n; i++)
        is_revoked = is_listed(verification, sk_X509_value(chain, i), sk_X509_value(chain, i + 1));
    if (!is_revoked)
        return 1;
    X509_STORE_CTX_set_error(verification, X509_V_ERR_CERT_REVOKED);
    return X509_STORE_CTX_get_verify_cb(verification)(0, verification);
}

void revocation_apply(X509_STORE *store, const STACK_OF(X509_CRL) *lists)
{
    for (int i = 0; i < sk_X509_CRL_num(lists); i++)
        require_memory(X509_STORE_add_crl(store, sk_X509_CRL_value(lists, i)) == 1);
    X509_STORE_set_check_revocation(store, check_chain);
}

void revocation_add_lists_of(X509_STORE *store, STACK_OF(X509_CRL) *lists)
{
    X509_STORE_lock(store); /* A lookup in another thread may sort the objects. */
    const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        if (list != NULL)
            require_memory(X509_CRL_up_ref(list) == 1 && sk_X509_CRL_push(lists, list) > 0);
    }
    X509_STORE_unlock(store);
}

/* ---- checking the lists */

/* A list whose signer is not among `authorities` passes: it may be of an intermediate authority
 * that the other side presents, or of a former one. */
static bool has_wrong_signature(X509_CRL *list, const STACK_OF(X509) *authorities)
{
    AUTHORITY_KEYID *signer = signer_of(list);
    bool knows_signer = false, is_signed = false;
    for (int i = 0; !is_signed && i < sk_X509_num(authorities); i++) {
        const X509 *authority = sk_X509_value(authorities, i);
        if (X509_NAME_cmp(X509_get_subject_name(authority), X509_CRL_get_issuer(list)) != 0)
            continue;
        is_signed = X509_CRL_verify(list, X509_get0_pubkey(authority)) == 1;
        /* X509_check_akid sees the key's identifier only after it has been parsed. */
        (void)X509_get0_subject_key_id(sk_X509_value(authorities, i));
        knows_signer = knows_signer || X509_check_akid(authority, signer) == X509_V_OK;
    }
    AUTHORITY_KEYID_free(signer);
    return knows_signer && !is_signed;
}

/* Returns true for an intermediate authority whose issuer is not among `authorities`.  A root that
 * is also there with a cross-signature does not count. */
static bool lacks_issuer(X509 *authority, const STACK_OF(X509) *authorities)
{
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        X509 *other = sk_X509_value(authorities, i);
        if (X509_check_issued(other, authority) == X509_V_OK ||
            (X509_self_signed(other, 0) == 1 &&
             EVP_PKEY_eq(X509_get0_pubkey(other), X509_get0_pubkey(authority)) == 1))
            return false;
    }
    return true;
}

/* Returns true if the list may revoke an authority that is above a trusted one and that we lack. */
static bool may_revoke_unseen(const X509_CRL *list, const STACK_OF(X509) *authorities)
{
    const X509_NAME *name = X509_CRL_get_issuer(list);
    bool may = false;
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        X509 *authority = sk_X509_value(authorities, i);
        if (X509_self_signed(authority, 0) == 1)
            continue;
        if (X509_NAME_cmp(X509_get_subject_name(authority), name) == 0)
            return false;
        may = may || (X509_NAME_cmp(X509_get_issuer_name(authority), name) != 0 &&
                      lacks_issuer(authority, authorities));
    }
    return may;
}

static bool lacks_base(const X509_CRL *delta, const STACK_OF(X509_CRL) *lists)
{
    for (int i = 0; i < sk_X509_CRL_num(lists); i++)
        if (is_base_of(sk_X509_CRL_value(lists, i), delta))
            return false;
    return true;
}

static bool is_indirect(const X509_CRL *list)
{
    ISSUING_DIST_POINT *point =
        X509_CRL_get_ext_d2i(list, NID_issuing_distribution_point, NULL, NULL);
    bool indirect = point != NULL && point->indirectCRL > 0;
    ISSUING_DIST_POINT_free(point);
    return indirect;
}

/* Returns why the list would not revoke what it is meant to, or NULL. */
static const char *fault_of(X509_CRL *list, const STACK_OF(X509_CRL) *lists,
                            const STACK_OF(X509) *authorities)
{
    if (has_wrong_signature(list, authorities))
        return "is not signed by the trusted authority of that name; get the list again, or add "
               "the certificate that signed it to the authorities";
    if (may_revoke_unseen(list, authorities))
        return "cannot be checked, because a trusted intermediate authority lacks its issuer; add "
               "the authorities between the two to the trusted ones, or remove the list";
    if (is_delta(list) && lacks_base(list, lists))
        return "is a delta list; add its base list, or a later complete list of the same key and "
               "scope, to the file, both in PEM";
    if (is_indirect(list))
        return "is an indirect list; use the lists that the issuers sign themselves";
    return NULL;
}

bool revocation_check(const STACK_OF(X509_CRL) *lists, const STACK_OF(X509) *authorities,
                      const char *path, struct error_text *why)
{
    bool ok = true;
    for (int i = 0; ok && i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        const char *fault = fault_of(list, lists, authorities);
        char issuer[200];
        X509_NAME_oneline(X509_CRL_get_issuer(list), issuer, sizeof issuer);
        ok = fault == NULL || reject(why, "%.300s:%zu: the list of %s %s", path,
                                     x509_line_of_list(list), issuer, fault);
    }
    ERR_clear_error();
    return ok;
}
