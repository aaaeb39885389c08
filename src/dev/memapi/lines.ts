/** A buffered stream of watch lines. */
export interface Lines extends AsyncIterable<string> {
  push(line: string): void;
  /** Ends the stream. With an error, unread lines are lost, as on a broken connection. */
  end(error?: Error): void;
  /** Called once when the stream ends. */
  onEnd: (() => void) | undefined;
}

export const makeLines = (): Lines => {
  const waiting: string[] = [];
  let end: { error: Error | undefined } | undefined;
  let wake: (() => void) | undefined;
  const lines: Lines = {
    onEnd: undefined,
    push(line) {
      if (end !== undefined) return;
      waiting.push(line);
      wake?.();
    },
    end(error) {
      if (end !== undefined) return;
      end = { error };
      lines.onEnd?.();
      wake?.();
    },
    async *[Symbol.asyncIterator]() {
      for (;;) {
        if (end?.error !== undefined) throw end.error;
        const line = waiting.shift();
        if (line !== undefined) yield line;
        else if (end !== undefined) return;
        else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    },
  };
  return lines;
};
