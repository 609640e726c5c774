// Runs oidc-provider on a free port, and prints its issuer. The argument is the list of clients, as JSON.
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
const about = (sub) => ({ sub, preferred_username: sub, groups: ["ops"], email: "ada@example.org", email_verified: sub === "ada" });
const provider = new Provider(issuer, {
  clients: JSON.parse(process.argv[1]),
  claims: { profile: ["preferred_username", "groups"], email: ["email", "email_verified"] },
  features: { deviceFlow: { enabled: true } },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => about(sub) }),
});
server.on("request", provider.callback());
console.log(issuer);
// End with the test, even if that is killed.
process.stdin.on("end", () => process.exit()).resume();
