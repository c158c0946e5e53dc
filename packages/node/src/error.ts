/** The server failed to start or stop, or a control request failed. */
export class OttlaError extends Error {
  override readonly name = "OttlaError";
}
