// AI agents.

export const tasks = () => ({});

export const screens = () => ({
  assistants: ["/access/assistants", "They may change"],
});
