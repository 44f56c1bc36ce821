/*
 * The messages with which the console signs a person in through the store's OpenID Connect issuer.
 * Only the master knows the issuer and the client secret. The console reads the issuer's address
 * from ROUTE_OIDC, sends the browser there, and posts the code that comes back to ROUTE_OIDC_CODE.
 */
#pragma once

#include "common/protocol/wire.h"

/* The purposes (secret_cipher.h) under which the bodies of ROUTE_OIDC_CODE are encrypted. */
#define SIGN_ON_REQUEST  "sign-on request"
#define SIGN_ON_RESPONSE "sign-on response"

/* The response to GET ROUTE_OIDC. A master without an issuer responds with 404. */
struct sign_on_issuer {
    const char *issuer;
    bool has_client; /* The master has a client ID, so people can sign in to the console. */
    /* The authorization endpoint, with the parameters response_type, client_id and scope. If it is
     * "", `error` says why nobody can sign in now. */
    const char *authorization_url;
    const char *error;
    const char *redirect_uri; /* The URL or the path in --oidc-redirect-uri, or "". */
};

/* The body of POST ROUTE_OIDC_CODE. */
struct sign_on_code {
    const char *code, *code_verifier, *nonce, *redirect_uri;
};

/* The response to that request. The temporary access key works on both ports of every master. */
struct sign_on_key {
    const char *access_key, *secret_key, *session_token;
    const char *name; /* The person's user name or email address, or otherwise the subject. */
    uint64_t seconds; /* How long the access key is valid. */
    /* The access key for the person's own tools. It expires at the same time, works only on the S3
     * port, and never has the admin permission. Its texts are "" if the person has no policy. */
    struct {
        const char *access_key, *secret_key, *session_token;
    } tools;
};

/* Each function writes or reads the members of one message; see wire.h. */
void wire_sign_on_issuer(struct wire *wire, struct sign_on_issuer *issuer);
void wire_sign_on_code(struct wire *wire, struct sign_on_code *code);
void wire_sign_on_key(struct wire *wire, struct sign_on_key *key);
