// AI agents, and the chat assistant with the scripted model of console_chat.py.

import { expect, seen } from "../browser.mjs";

async function ask(page, question) {
  await page.getByLabel("Question").fill(question);
  await page.keyboard.press("Enter");
}

export const tasks = ({ look, isOttla }) => !isOttla ? {
  "the assistant is off without an endpoint": async (page, hand) => {
    await hand.click("button", "Assistant");
    await seen(page, "The assistant is off");
  },
} : {
  "ask why a group is lagging": async (page, hand) => {
    await hand.click("button", "Assistant");
    await ask(page, "Why is statistics lagging?");
    const chat = page.getByRole("log", { name: "Conversation" });
    await seen(chat, "no active members");
    await chat.locator("summary").filter({ hasText: "explain_lag" }).getByRole("img", { name: "succeeded" }).waitFor();
    expect((await chat.locator("img, a").count()) === 1, "the answer has an image or a foreign link");
    await hand.click("link", "statistics", chat);
    await page.getByRole("heading", { name: "statistics" }).waitFor();
    await look(page, "chat");
  },
  "approve a change": async (page, hand) => {
    await page.goto("/access/assistants");
    const allow = page.getByRole("checkbox", { name: /Allow changes/ });
    await allow.click();
    await page.locator("input:checked:enabled").waitFor();
    await hand.click("button", "Assistant");
    await ask(page, "Create the topic refunds");
    await seen(page.getByRole("group", { name: "Approval" }), '"refunds"');
    await look(page, "chat-approval");
    await hand.click("button", "Decline");
    await seen(page, "That is settled.");
    const exists = async () => (await page.request.get("/api/topics/refunds/settings")).ok();
    expect(!(await exists()), "a declined call ran");
    await hand.click("button", "New chat");
    await ask(page, "Create the topic refunds");
    await hand.click("button", "Approve");
    await seen(page, "That is settled.");
    expect(await exists(), "an approved call did not run");
    await page.request.put("/api/assistants", { data: { may_change: false } });
  },
};

export const screens = () => ({
  assistants: ["/access/assistants", "Allow changes"],
});
