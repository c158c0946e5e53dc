// Schema Registry.

import { expect, seen } from "../browser.mjs";
import { post, replaceText } from "./records.mjs";

const record = (name, fields) => JSON.stringify({ type: "record", name, fields });
const editor = (page) => page.getByRole("textbox", { name: "Schema", exact: true });

export const tasks = ({ look, isOttla }) => isOttla && {
  "see what changed in a schema": async (page, hand) => {
    await hand.click("link", "Schemas");
    await hand.click("link", "payments-value");
    await hand.click("button", "Changes");
    await page.locator(".added").filter({ hasText: "note" }).waitFor();
  },
  "register a schema with a reference": async (page, hand) => {
    await post(page, "registry/subjects/place/versions", { schema: record("Place", [{ name: "city", type: "string" }]) });
    await page.goto("/topics/visits/schema");
    await hand.click("link", "Register value schema");
    await replaceText(editor(page), record("Visit", [{ name: "place", type: "Place" }]));
    await hand.click("button", "Add reference");
    await page.getByLabel("Reference 1 name").fill("Place");
    await page.getByLabel("Reference 1 subject").fill("place");
    await hand.click("button", "Register");
    await hand.click("link", "place v1");
    await page.getByRole("link", { name: "visits-value v1" }).waitFor();
  },
  "learn why a version is incompatible, and keep its references": async (page, hand) => {
    await page.goto("/schemas/visits-value");
    await hand.click("button", "New version");
    const fields = (more) => [{ name: "place", type: "Place" }, { name: "pages", type: "int", ...more }];
    await replaceText(editor(page), record("Visit", fields({})));
    await hand.click("button", "Register");
    const alert = page.getByRole("alert");
    await seen(alert, "Not compatible with version 1");
    const text = await alert.innerText();
    expect(/'pages'.*no default value/.test(text) && !/errorType|oldSchema/.test(text), text);
    await look(page, "incompatible");
    await replaceText(editor(page), record("Visit", fields({ default: 0 })));
    await hand.click("button", "Check compatibility");
    await seen(page, "The schema is compatible");
    await hand.click("button", "Register");
    await page.getByRole("heading", { name: "Version 2" }).waitFor();
    await page.getByRole("link", { name: "place v1" }).waitFor();
  },
  "find a subject beyond the registry's first page": async (page, hand) => {
    const names = ["z-last", ":.team:in-context"];
    for (const name of names) await post(page, `registry/subjects/${name}/versions`, { schema: '"string"' });
    // A page has 1,000 subjects, which take long to register.
    await page.route("**/api/registry/schemas?*", (route) => route.continue({ url: `${route.request().url()}&limit=2` }));
    await hand.click("link", "Schemas");
    for (const name of names) {
      await page.getByLabel("Filter subjects").fill(name);
      await page.getByRole("link", { name, exact: true }).waitFor();
    }
    await page.unrouteAll();
  },
};

export const screens = ({ isOttla }) => ({
  schemas: ["/schemas", isOttla ? "payments-value" : "Schema Registry is not reachable"],
  ...(isOttla && {
    schema: ["/schemas/visits-value?with=1", '"pages"'],
    "topic-schema": ["/topics/payments/schema", /payments-value v2/],
  }),
});
