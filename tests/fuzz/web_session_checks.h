/* The properties of a web identity's session that both the fuzzer and the unit test check. */
#pragma once

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/access/accounts/account_table.h"
#include "common/access/accounts/credentials.h"
#include "common/access/oidc_options.h"
#include "common/access/secret.h"
#include "common/access/session.h"
#include "common/access/web_session.h"
#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"

static inline void *keep_document(const char *document, const char *)
{
    return strdup(document);
}

/* Returns the accounts of a store that has a sign-in secret and the built-in policies. */
static inline struct credentials *web_credentials(void)
{
    static char *policies[] = {"readonly"}, *subjects[] = {"job/1=readonly"};
    static const struct oidc_options options = {.issuer = "https://issuer.example",
                                                .client_id = "larder",
                                                .admin = "operators",
                                                .policies = {policies, 1},
                                                .subjects = {subjects, 1}};
    static const struct policy_reader reader = {keep_document, free};
    static const char secret[] = "the cluster secret of this test";
    static struct credentials *credentials;
    if (credentials)
        return credentials;
    char path[64], why[SECRET_WHY];
    int fd = memfd_create("secret", 0);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    check(write(fd, secret, strlen(secret)) > 0 && secret_setup(path, why), "the secret is read");
    (void)close(fd);
    web_session_setup(&options);
    struct account_table table = {};
    SCOPED_BUF lines = {};
    check(web_session_replace_secret(&table), "the sign-in secret is made");
    account_table_add_lines(&table, false, &lines);
    account_table_free(&table);
    credentials = credentials_new(&reader);
    check(credentials_replace(credentials, &lines, NULL), "its entry is valid");
    return credentials;
}

static inline void check_identity(const struct account *identity)
{
    const char *name = account_name(identity), *display_name = account_display_name(identity);
    check(!strncmp(name, "oidc:", strlen("oidc:")) && strlen(name) <= 255 && !strchr(name, '/'),
          "the principal is no access key, fits into an ACL, and names one folder");
    check(!strncmp(display_name, name, strlen(name)), "the display name starts with the principal");
    for (; *display_name; display_name++)
        check(*display_name > ' ' && *display_name <= '~' && !strchr("\"\\", *display_name),
              "it is safe in a log");
    check(!(account_permissions(identity) & RIGHT_KEYS), "no identity manages access keys");
    const char *policy = account_policy(identity, 0);
    check(!policy ||
              (!strstr(policy, "s3:*") && !strstr(policy, "Put") && !account_policy(identity, 1)),
          "only the policy that the options grant is attached");
}

/* Tries the text as the content of a session token, and returns whether it is well-formed. */
static inline bool check_web_session(const char *text)
{
    SCOPED_BUF token = {};
    base64_add(&token, text, strlen(text));
    struct account *session =
        session_open(web_credentials(), "ASIA0123456789ABCDEF", buf_text(&token));
    if (!session)
        return false;
    check_identity(account_parent(session));
    check(account_expires_ms(session) != 0, "a session expires");
    check(account_has_policies(session) || strstr(text, " admin "),
          "only an admin has no policies");
    check(!account_is_console_session(session) || strstr(text, " admin ") ||
              strstr(text, " console "),
          "only the console's sessions work on the native port");
    account_release(session);
    return true;
}

/* No subject or name can add a word to a description, and so change its kind or its policies. */
static inline void check_description(const char *subject)
{
    SCOPED_BUF description = {};
    web_session_describe(&description, &(struct web_description){.kind = WEB_S3,
                                                                 .subject = subject,
                                                                 .audience = "larder",
                                                                 .name = subject,
                                                                 .policies = ""});
    struct account *identity = web_session_open(web_credentials(), description.data);
    check(!identity == !*subject, "every subject can be read again");
    if (!identity)
        return;
    check_identity(identity);
    check(account_has_policies(identity) && !account_is_console_session(identity) &&
              !account_policy(identity, 0) == (strcmp(subject, "job/1") != 0),
          "the identity has only what its subject is given");
    account_release(identity);
}
