/* Writes and reads the messages of single sign-on (sign_on.h). */
#include "common/protocol/sign_on.h"

void wire_sign_on_issuer(struct wire *wire, struct sign_on_issuer *issuer)
{
    wire_text(wire, "issuer", &issuer->issuer);
    wire_bool(wire, "has_client", &issuer->has_client);
    wire_text_if_any(wire, "authorization_url", &issuer->authorization_url);
    wire_text_if_any(wire, "error", &issuer->error);
    wire_text_if_any(wire, "redirect_uri", &issuer->redirect_uri);
}

void wire_sign_on_code(struct wire *wire, struct sign_on_code *code)
{
    wire_text(wire, "code", &code->code);
    wire_text(wire, "code_verifier", &code->code_verifier);
    wire_text(wire, "nonce", &code->nonce);
    wire_text(wire, "redirect_uri", &code->redirect_uri);
}

void wire_sign_on_key(struct wire *wire, struct sign_on_key *key)
{
    wire_text(wire, "session_access_key", &key->access_key);
    wire_text(wire, "session_secret_key", &key->secret_key);
    wire_text(wire, "session_token", &key->session_token);
    wire_text(wire, "name", &key->name);
    wire_uint(wire, "seconds", &key->seconds);
    wire_text_if_any(wire, "tools_access_key", &key->tools.access_key);
    wire_text_if_any(wire, "tools_secret_key", &key->tools.secret_key);
    wire_text_if_any(wire, "tools_session_token", &key->tools.session_token);
}
