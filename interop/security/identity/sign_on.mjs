// Single sign-on to the console in Chromium: sign_on.mjs cluster|tenant CONSOLE_URL SCREENSHOT

import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const [scenario, url, screenshot] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-background-networking"] });

/** Opens a page of the console, and signs in at the provider. Returns the page and the callback's address. */
async function signIn(user, path) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  // The provider's own pages ask for a font.
  await context.route((to) => to.hostname !== "127.0.0.1", (route) => route.abort());
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(url + path);
  await page.fill("input[name=login]", user);
  await page.fill("input[name=password]", "any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  const callback = page.waitForRequest((request) => request.url().startsWith(`${url}/auth/callback`));
  await page.getByRole("button", { name: "Continue" }).click();
  await page.waitForURL(url + path);
  return { page, callback: (await callback).url() };
}

const status = (page, path) => page.evaluate(async (to) => (await fetch(to)).status, path);

async function grantToSupport(admin) {
  await admin.getByRole("button", { name: "Grant role" }).first().click();
  await admin.getByLabel("Principal").fill("Group:support");
  await admin.getByLabel("Name or prefix").fill("billing.");
  await admin.getByRole("button", { name: "Grant", exact: true }).click();
  await admin.getByText("Group:support", { exact: true }).waitFor();
}

async function inTenant() {
  const { page: admin } = await signIn("acme~root.owners", "/access/roles");
  await grantToSupport(admin);
  await admin.getByText("acme/root.owners").waitFor();
  await admin.screenshot({ path: screenshot });
  const topics = async (user) => (await signIn(user, "/topics")).page.evaluate(async () => (await fetch("/api/topics")).text());
  assert.match(await topics("acme~ann.support"), /"billing\.by-token"/);
  assert.doesNotMatch(await topics("globex~ann.support"), /billing/, "the role holds only in its tenant");
}

async function inCluster() {
  const { page: admin, callback } = await signIn("root.admins", "/access/roles");
  await grantToSupport(admin);
  await admin.getByText("root.admins").waitFor();
  await admin.screenshot({ path: screenshot });
  const session = (await admin.context().cookies(url)).find(({ name }) => name === "__Host-ottla_session");
  assert.deepEqual([session.httpOnly, session.secure, session.sameSite], [true, true, "Lax"]);
  assert.ok(!session.value.includes("."), "the browser has no token");

  const { page: ann } = await signIn("ann.support", "/topics");
  await ann.getByText("billing.by-token").waitFor();
  assert.equal(await ann.getByText("audit", { exact: true }).count(), 0);
  assert.equal(await status(ann, "/api/access"), 403);
  assert.equal((await ann.goto(callback)).status(), 401, "a callback is of no use in another browser");

  // Two lifetimes of a token, with rotating refresh tokens.
  for (let second = 0; second < 22; second += 2) {
    await admin.waitForTimeout(2_000);
    assert.deepEqual([await status(admin, "/api/access"), await status(admin, "/api/registry/subjects")], [200, 200]);
  }
  await admin.getByRole("button", { name: "Revoke Group:support" }).click();
  await admin.getByRole("button", { name: "Revoke", exact: true }).click();
  await admin.getByText("Group:support", { exact: true }).waitFor({ state: "detached" });
  await admin.getByRole("button", { name: "Sign out" }).click();
  await admin.getByText("You are signed out").waitFor();
  await admin.context().addCookies([session]);
  assert.equal(await status(admin, "/api/access"), 401, "the cookie is of no use after signing out");
  assert.equal((await admin.goto(callback)).status(), 401, "a callback cannot be replayed");
}

try {
  await { cluster: inCluster, tenant: inTenant }[scenario]();
} finally {
  await browser.close();
}
