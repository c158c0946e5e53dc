// An OpenID Connect provider on loopback: provider.mjs PORT REDIRECT_URI KEY CERTIFICATE
// Any password is right. A user or client named NAME.GROUP is in that group.
// TENANT~NAME has the claims `org` and `name`.

import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import Provider from "oidc-provider";

const [port, redirect, key, certificate] = process.argv.slice(2);
const ACCESS_SECONDS = 10;
const groupsOf = (name) => name.split(".").slice(1);
const claimsOf = (id) => {
  const [name, org] = id.split("~").reverse();
  return { name, org, groups: groupsOf(name) };
};
const application = (name) => ({ client_id: name, client_secret: "secret", grant_types: ["client_credentials"], redirect_uris: [], response_types: [] });

const signingKey = generateKeyPairSync("rsa", { modulusLength: 2048, privateKeyEncoding: { type: "pkcs8", format: "pem" } }).privateKey;

const provider = new Provider(`https://127.0.0.1:${port}`, {
  clients: [
    { client_id: "console", client_secret: "a secret:+%", grant_types: ["authorization_code", "refresh_token"], redirect_uris: [redirect] },
    ...["app.billing", "app.sales", "acme~app.billing", "acme~app.sales", "globex~app.billing", "nobody~app", "acme/app.billing"].map(application),
  ],
  jwks: { keys: [createPrivateKey(signingKey).export({ format: "jwk" })] },
  cookies: { keys: ["of this test"] },
  pkce: { required: () => true },
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
  extraTokenClaims: (_, token) => claimsOf(token.accountId ?? token.clientId),
  ttl: { AccessToken: ACCESS_SECONDS, ClientCredentials: ACCESS_SECONDS },
  features: {
    clientCredentials: { enabled: true },
    resourceIndicators: {
      enabled: true,
      useGrantedResource: () => true,
      defaultResource: (_, client) => (client.clientId === "console" ? undefined : "urn:kafka"),
      getResourceServerInfo: (_, resource) => ({ scope: "kafka", audience: resource.replace("urn:", ""), accessTokenFormat: "jwt" }),
    },
  },
});

createServer({ key: readFileSync(key), cert: readFileSync(certificate) }, provider.callback()).listen(Number(port), "127.0.0.1");
