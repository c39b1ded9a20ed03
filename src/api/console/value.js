// Shows a value, and saves it as a file.
import { display, hexLines, toArray } from "./bytes.js";
import { $, download, h, size } from "./dom.js";

export const TEXT_SHOWN = 32 * 1024;
const BYTES_SHOWN = 1024;

// `text` is null for a binary value.
export function preview(value, text, id) {
  const isCut = text === null ? value.length > BYTES_SHOWN : text.length > TEXT_SHOWN;
  const width = $("key").clientWidth < 660 ? 8 : 16;
  return [
    value === ""
      ? h("p.faint", {}, "The value is empty.")
      : h(
          text === null ? "pre.hex" : "pre",
          { id, tabindex: 0, role: "group", "aria-label": "Value" },
          text?.slice(0, TEXT_SHOWN) ?? hexLines(value, 0, BYTES_SHOWN, width).join("\n"),
        ),
    isCut && h("p.faint", {}, `This is the beginning of ${size(value.length)}. Download the value to see all of it.`),
  ];
}

// Without a type, a browser may add ".txt" to the name.
export const downloadValue = (key, value, namePrefix = "") =>
  download(
    new Blob([toArray(value)], { type: "application/octet-stream" }),
    namePrefix + (display(key).split("/").pop() || "value"),
  );
