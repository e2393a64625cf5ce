// Runs oidc-provider with one client. Everything else is its default, including its sign-in pages and where it puts
// claims: only `sub` is in the ID token, and the rest is in the UserInfo response.
const [module, issuer, redirect, secret] = process.argv.slice(2);
const { default: Provider } = await import(module);

const groups = { alice: ["staff", "license-admins"], bob: ["staff"], admin: ["license-admins"] };
const provider = new Provider(issuer, {
  clients: [{ client_id: "quartermaster", client_secret: secret, redirect_uris: [redirect] }],
  claims: { profile: ["preferred_username"], groups: ["groups"] },
  findAccount: (_context, login) => ({
    accountId: login,
    claims: () => ({ sub: login, preferred_username: login, groups: groups[login] }),
  }),
});
const { hostname, port } = new URL(issuer);
provider.listen(Number(port), hostname);
