// Runs npm's oidc-provider at https://localhost:PORT, for test_single_sign_on.py.
// Usage: node openid_provider.js SETTINGS, where SETTINGS is a JSON object with the members below.
// The provider's own login page accepts any password.
"use strict";
const crypto = require("node:crypto");
const fs = require("node:fs");
const https = require("node:https");

// `groups` maps a person or a workload to its groups. Each of `workloads` is a client of its own.
const {port, cert, key, secret, redirectUris, groups, workloads} = JSON.parse(process.argv[2]);

function configuration() {
  const {privateKey} = crypto.generateKeyPairSync("rsa", {modulusLength: 2048});
  return {
    jwks: {keys: [privateKey.export({format: "jwk"})]},
    cookies: {keys: [crypto.randomUUID()]},
    clients: [
      {client_id: "console", client_secret: secret, redirect_uris: redirectUris},
      ...workloads.map(name => ({
        client_id: name, client_secret: secret, grant_types: ["client_credentials"], response_types: [],
      })),
    ],
    pkce: {required: () => true},
    // By default, the provider gives these claims only at its userinfo endpoint.
    claims: {profile: ["preferred_username"], groups: ["groups"]},
    findAccount: (_context, name) => ({
      accountId: name,
      claims: () => ({sub: name, preferred_username: name, groups: groups[name]}),
    }),
    extraTokenClaims: (_context, token) => ({groups: groups[token.clientId]}),
    features: {
      clientCredentials: {enabled: true},
      resourceIndicators: {
        getResourceServerInfo: (_context, audience) => ({audience, scope: "", accessTokenFormat: "jwt"}),
      },
    },
  };
}

async function adjustPages(context, next) {
  await next();
  // The login page would load a font from the internet.
  if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*?\);/g, "");
  // With this cookie, the way back to the console is a link, which a test can read and change.
  const target = context.response.get("Location") || "";
  if (context.cookies.get("pause", {signed: false}) && redirectUris.some(uri => target.startsWith(uri))) {
    context.status = 200;
    context.remove("Location");
    context.type = "html";
    context.body = `<a id=back href="${target.replaceAll("&", "&amp;")}">Back to the console</a>`;
  }
}

import(require.resolve("oidc-provider")).then(({default: Provider}) => {
  const provider = new Provider(`https://localhost:${port}`, configuration());
  provider.use(adjustPages);
  https.createServer({cert: fs.readFileSync(cert), key: fs.readFileSync(key)}, provider.callback())
    .listen(port, "127.0.0.1");
});
