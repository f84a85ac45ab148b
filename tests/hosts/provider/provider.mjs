// An OpenID provider on this host, with one client. It prints its address, and ends when its input is closed.
//
// SETUP has JSON: { page, secret, groups: { PERSON: [GROUP, …] } }.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

import Provider from "oidc-provider";

const { page, secret, groups } = JSON.parse(process.env.SETUP);
const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
// The page is on 127.0.0.1, so this name is another site for the browser.
const issuer = `http://localhost:${server.address().port}`;

const provider = new Provider(issuer, {
  clients: [{ client_id: "belfry", client_secret: secret, redirect_uris: [page] }],
  pkce: { required: () => true },
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  cookies: { keys: [randomUUID()] },
  claims: { email: ["email"], profile: ["name"], groups: ["groups"] },
  findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: `${id}@example.com`, groups: groups[id] }) }),
  // The package's own pages load fonts from another host.
  features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
  renderError: (context, error) => { context.body = JSON.stringify(error); },
});

/** Asks for a name, and believes it. An empty name refuses the sign-on. */
async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === "GET") {
    response.setHeader("content-type", "text/html");
    return response.end('<main><form method="post"><h1>The provider</h1><input name="person"><button>Sign in</button></form></main>');
  }
  const accountId = new URLSearchParams(await text(request)).get("person");
  if (!accountId) return provider.interactionFinished(request, response, { error: "access_denied", error_description: "no name was given" });
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const answer = provider.callback();
server.on("request", (request, response) => (request.url.startsWith("/interaction/") ? interact : answer)(request, response));
process.stdin.on("end", () => process.exit()).resume();
console.log(`issuer ${issuer}`);
