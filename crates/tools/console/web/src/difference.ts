// The lines in which two texts differ.

export interface Line {
  sign: " " | "+" | "-";
  line: string;
}

/** Longer texts are compared as a whole: the table has a cell for each pair of lines. */
const LINES_MAX = 3000;

const withoutComma = (line: string) => line.replace(/,$/, "");

/** The shortest way from one text to the other, by their longest common subsequence of lines. */
export function difference(before: string, after: string): Line[] {
  const [oldLines, newLines] = [before.split("\n"), after.split("\n")];
  // A line that only gains or loses its comma has not changed.
  const [a, b] = [oldLines.map(withoutComma), newLines.map(withoutComma)];
  if (a.length > LINES_MAX || b.length > LINES_MAX) {
    return [...oldLines.map((line): Line => ({ sign: "-", line })), ...newLines.map((line): Line => ({ sign: "+", line }))];
  }
  const width = b.length + 1;
  const common = new Uint16Array((a.length + 1) * width);
  const at = (i: number, j: number) => common[i * width + j] ?? 0;
  for (let i = a.length - 1; i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      common[i * width + j] = a[i] === b[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  }
  const lines: Line[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const [left, right] = [a[i], b[j]];
    if (left !== undefined && left === right) {
      lines.push({ sign: " ", line: newLines[j] ?? "" });
      i += 1;
      j += 1;
    } else if (left !== undefined && (right === undefined || at(i + 1, j) >= at(i, j + 1))) {
      lines.push({ sign: "-", line: oldLines[i] ?? "" });
      i += 1;
    } else {
      lines.push({ sign: "+", line: newLines[j] ?? "" });
      j += 1;
    }
  }
  return lines;
}
