// Schema Registry.

export const tasks = ({ look, isOttla }) => isOttla && {
  "see what changed in a schema": async (page, hand) => {
    await hand.click("link", "Schemas");
    await hand.click("link", "payments-value");
    await page.locator(".added").filter({ hasText: "note" }).waitFor();
    await look(page, "schema");
  },
};

export const screens = ({ isOttla }) => ({
  schemas: ["/schemas", isOttla ? "payments-value" : /no schema registry/],
  ...(isOttla && { "topic-schema": ["/topics/payments/schema", /payments-value/] }),
});
