// What a new user wants, each from the overview and in fewer than five clicks; then every screen.

import { launch, Hand } from "./browser.mjs";

// With a text, only what has it in its name is done.
const [url, kind, shots, only = ""] = process.argv.slice(2);
const isOttla = kind === "ottla";
const CLICKS_MAX = 4;
const { open, look, problems, close } = await launch(url, shots);

function expect(is, what) {
  if (!is) throw new Error(what);
}

const seen = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

const tasks = {
  "why is a group late": async (page, hand) => {
    await hand.click("link", /group statistics/);
    await seen(page, /records behind in .* The group has no active members/);
    await look(page, "group");
  },
  "read one record of yesterday 14:00": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "visits");
    await page.getByLabel("Where to begin").selectOption("time");
    hand.clicks += 1;
    const day = process.env.YESTERDAY;
    await page.getByLabel("Time", { exact: true }).fill(`${day}T14:00:00`);
    await page.getByLabel("Time", { exact: true }).press("Tab");
    await page.getByRole("row").filter({ hasText: "early" }).waitFor({ state: "detached" });
    await hand.click("link", new RegExp(`${day} 14:00:07`));
    await page.getByRole("dialog").getByText("at two").waitFor();
    await look(page, "record-of-a-time");
  },
  "find a record by a word in it": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "orders");
    await page.getByLabel("Search in records").fill("9007199254741000");
    await page.keyboard.press("Enter");
    await page.getByRole("row").filter({ hasText: "9007199254741000" }).waitFor();
    await seen(page, /1 found .*That is all there is/);
    await look(page, "search");
  },
  "create a topic": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("button", "Create topic");
    await page.getByLabel("Name").fill("invoices");
    await look(page, "new-topic");
    await hand.click("button", "Create");
    await page.getByRole("heading", { name: "invoices" }).waitFor();
  },
  "write a record and see it": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "empty");
    await hand.click("button", "Write record");
    await page.getByLabel("Value", { exact: true }).fill('{"hello": "world"}');
    await look(page, "write");
    await hand.click("button", "Write");
    await seen(page, /Written to partition 0, offset 0/);
    await page.keyboard.press("Escape");
    await page.getByRole("row").filter({ hasText: "world" }).waitFor();
  },
  "watch a topic live": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "payments");
    await page.getByLabel("Where to begin").selectOption("live");
    hand.clicks += 1;
    await page.getByRole("button", { name: "Stop" }).waitFor();
    // What is written before the reader is there would not be seen.
    await seen(page, /0 found \(/);
    const written = await page.request.post("/api/topics/payments/records", { data: { value: { text: "just now" } } });
    expect(written.ok(), await written.text());
    await page.getByRole("row").filter({ hasText: "just now" }).waitFor();
    await hand.click("button", "Stop");
    await seen(page, /Stopped/);
  },
  "let a group read again": async (page, hand) => {
    await hand.click("link", /group statistics/);
    await hand.click("button", "Move offsets");
    await hand.click("radio", "Read everything again");
    await seen(page, /would move; 5,000 records would be left/);
    await look(page, "move");
    await hand.click("button", "Move it");
    await seen(page, /5,000 records behind/);
  },
  "keep records for a day": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "orders");
    await hand.click("link", "Settings");
    await hand.click("button", "retention.ms");
    await page.getByLabel(/Value for/).fill("86400000");
    await page.keyboard.press("Enter");
    await seen(page, "= 1 d");
    await look(page, "topic-settings");
  },
  "be told when something goes wrong": async (page, hand) => {
    await hand.click("link", "Alerts");
    await hand.click("button", "Add receiver");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Address").fill(process.env.RECEIVER);
    await hand.click("button", "Test", dialog);
    await seen(page, /The test was taken/);
    await look(page, "new-receiver");
    await hand.click("button", "Add", dialog);
    await seen(page, /1 receiver will hear of each problem/);
  },
  "see what would move to empty a broker": async (page, hand) => {
    await hand.click("link", "Brokers");
    await hand.click("button", "Move replicas");
    // Nobody else could take what this one has.
    await seen(page, "Nothing would move.");
    await look(page, "move-replicas");
  },
  "see how full the disks are": async (page, hand) => {
    await hand.click("link", "Brokers");
    await seen(page, /B free/);
    await look(page, "brokers");
  },
  "delete a topic": async (page, hand) => {
    await page.goto("/topics/invoices/settings");
    await hand.click("button", "Delete topic");
    await page.getByLabel(/Type/).fill("invoices");
    await hand.click("button", "Delete topic", page.getByRole("dialog"));
    await page.getByRole("heading", { name: "Topics" }).waitFor();
    await page.getByRole("link", { name: "orders", exact: true }).waitFor();
    expect((await page.getByRole("link", { name: "invoices" }).count()) === 0, "the topic is still there");
  },
  ...(isOttla && {
    "see what changed in a schema": async (page, hand) => {
      await hand.click("link", "Schemas");
      await hand.click("link", "payments-value");
      await page.locator(".added").filter({ hasText: "note" }).waitFor();
      await look(page, "schema");
    },
    "let a user log in": async (page, hand) => {
      await hand.click("link", "Access");
      await hand.click("link", /^Users/);
      await hand.click("button", "New user");
      const dialog = page.getByRole("dialog");
      await dialog.getByLabel("Name").fill("ann");
      await dialog.getByLabel("Password").fill("read it, Ann");
      await look(page, "new-user");
      await hand.click("button", "Save");
      await seen(page, "SCRAM-SHA-256, SCRAM-SHA-512");
    },
    "let a user read topics": async (page, hand) => {
      await hand.click("link", "Access");
      await hand.click("button", "New rule");
      const dialog = page.getByRole("dialog");
      await dialog.getByLabel("User").fill("ann");
      await dialog.getByLabel("Name", { exact: true }).fill("ord");
      await hand.click("checkbox", /begins like this/);
      await look(page, "new-rule");
      await hand.click("button", "Add");
      await seen(page, "topics ord*");
    },
  }),
  ...(process.env.HAS_CONNECT === "yes" && {
    "make a connector": async (page, hand) => {
      await hand.click("link", "Connectors");
      await hand.click("link", /New connector|Make the first connector/);
      await hand.click("link", /File Stream Source/);
      await page.getByLabel("File needed").fill("/no/such/file");
      await page.getByLabel("Topic needed").fill("lines");
      await look(page, "new-connector");
      await hand.click("button", "Create");
      await seen(page, /It runs, with 1 task/);
      await look(page, "connector");
    },
    "see what a connector would write": async (page, hand) => {
      await page.goto("/connectors/new/org.apache.kafka.connect.file.FileStreamSourceConnector");
      await page.getByLabel("File needed").fill(process.env.LINES);
      await page.getByLabel("Topic needed").fill("lines");
      await hand.click("button", "Test");
      await seen(page, "the first line");
      await look(page, "connector-test");
    },
    "see what is wrong in a connector's settings": async (page, hand) => {
      await page.goto("/connectors/new/org.apache.kafka.connect.file.FileStreamSourceConnector");
      await hand.click("button", "Test");
      await seen(page, /Missing required configuration "topic"/);
    },
  }),
};

const screens = {
  overview: ["/", /needs? attention|is available, with|All is well/],
  flow: ["/flow", isOttla ? "shop" : "unknown"],
  topics: ["/topics", "orders"],
  "topics-internal": ["/topics?internal=1&q=__consumer", "__consumer_offsets"],
  records: ["/topics/orders", /found/],
  drafts: ["/topics/drafts", /newer records? waits? for an open transaction/],
  odd: ["/topics/odd", "<script>document.title='broken'</script>"],
  partitions: ["/topics/orders/partitions", "broker 1"],
  "topic-groups": ["/topics/orders/groups", "shipping"],
  groups: ["/groups", "shipping"],
  broker: ["/brokers/1", "log.retention.hours"],
  schemas: ["/schemas", isOttla ? "payments-value" : /no schema registry/],
  connectors: ["/connectors", /connector/i],
  access: ["/access", isOttla ? "topics ord*" : "There is no access control"],
  users: ["/access/users", isOttla ? "ann" : "Nobody logs in"],
  quotas: ["/access/quotas", "Nobody is limited"],
  alerts: ["/alerts", /1 receiver will hear/],
  assistants: ["/access/assistants", "They may change"],
  nothing: ["/no/such/page", "does not exist"],
  unknown: ["/topics/no-such-topic", "Topic no-such-topic does not exist"],
};

let failed = 0;
async function attempt(name, work) {
  if (!name.includes(only)) return;
  const began = performance.now();
  try {
    await work();
    console.log(`ok      ${name} (${((performance.now() - began) / 1000).toFixed(1)} s)`);
  } catch (error) {
    failed += 1;
    console.log(`FAILED  ${name}: ${error.message.split("\n").slice(0, 6).join("\n        ")}`);
  }
}

const page = await open();
for (const [name, run] of Object.entries(tasks)) {
  await attempt(name, async () => {
    await page.goto("/");
    const hand = new Hand(page);
    try {
      await run(page, hand);
      expect(hand.clicks <= CLICKS_MAX, `it takes ${hand.clicks} clicks`);
    } catch (error) {
      await page.screenshot({ path: `${shots}/failed-${name.replaceAll(" ", "-")}.png` });
      throw error;
    }
  });
}

await attempt("a choice before the first picture", async () => {
  await page.goto("/topics");
  // An observer runs before the browser paints, which no hand does except on a busy machine.
  await page.evaluate(() => {
    new MutationObserver((_, observer) => {
      const choice = document.querySelector("select[aria-label='Where to begin']");
      if (!choice) return;
      observer.disconnect();
      choice.value = "time";
      choice.dispatchEvent(new Event("change", { bubbles: true }));
    }).observe(document.body, { childList: true, subtree: true });
  });
  await page.getByRole("link", { name: "visits", exact: true }).click();
  await page.getByLabel("Time", { exact: true }).waitFor();
});

await attempt("keys", async () => {
  await page.goto("/topics");
  await page.getByRole("link", { name: "orders", exact: true }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("pay");
  await page.getByRole("link", { name: "orders", exact: true }).waitFor({ state: "detached" });
  expect(page.url().endsWith("q=pay"), page.url());
  await page.locator("h1").click();
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "payments" }).waitFor();
  await page.keyboard.press("g");
  await page.keyboard.press("b");
  await page.getByRole("heading", { name: "Brokers" }).waitFor();
});
await page.context().close();

// The pages are the same in all of them; what else can differ is tested.
const devices = {
  light: [{}, undefined],
  dark: [{ colorScheme: "dark" }, ["color-contrast"]],
  phone: [{ viewport: { width: 360, height: 740 } }, ["target-size", "scrollable-region-focusable"]],
};
for (const [device, [options, rules]] of Object.entries(devices)) {
  await attempt(`all screens, ${device}`, async () => {
    const page = await open(options);
    for (const [name, [path, text]] of Object.entries(screens)) {
      await page.goto(path);
      await seen(page, text);
      await look(page, `${name}-${device}`, rules);
    }
    await page.context().close();
  });
}

await close();
for (const problem of new Set(problems)) {
  failed += 1;
  console.log(`FAILED  ${problem}`);
}
console.log(failed === 0 ? `console on ${kind}: all is well` : `console on ${kind}: ${failed} problems; pictures are in ${shots}`);
process.exit(failed === 0 ? 0 : 1);
