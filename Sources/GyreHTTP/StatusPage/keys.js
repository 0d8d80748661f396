// The key browser. Names and values are bytes, and reach the document as text nodes only.
const browser = { buckets: [], isComplete: true, search: null, opened: null };
const encoder = new TextEncoder();
const strictly = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const hex = (byte) => byte.toString(16).padStart(2, "0");
// Keys found before a search stops by itself, milliseconds before it does, and keys that the list holds.
const keysWanted = 100, searchTime = 3000, keysMax = 5000;

// The bytes of a field that documents call `name` if it is text, and `name_base64` if not.
function field(object, name) {
  const coded = object[name + "_base64"];
  return coded === undefined ? encoder.encode(object[name]) : Uint8Array.from(atob(coded), (one) => one.charCodeAt(0));
}
function textOf(data) {
  try { return strictly.decode(data); } catch { return null; }
}
// Plain text and escapes in turn. `unseen` has one group: what is written as \xHH in bytes that are text.
function pieces(data, unseen) {
  const text = textOf(data);
  const parts = text === null
    ? Array.from(data, (byte) => String.fromCharCode(byte)).join("").split(/([^ -[\]-~]+|^ | $)/) : text.split(unseen);
  const bytesOf = (part) => text === null ? Array.from(part, (one) => one.charCodeAt(0)) : [...encoder.encode(part)];
  return parts.map((part, index) => index % 2 === 0 ? part : bytesOf(part).map((byte) => "\\x" + hex(byte)).join(""));
}
// A name as it is shown and typed. No two names look the same for a character that cannot be seen, and `typed` undoes it.
const label = (data) => pieces(data, /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+|\\(?=x[0-9a-fA-F]{2})|^ | $)/u).join("");
const nameOf = (object, name) => label(field(object, name));
function typed(text) {
  return text.split(/\\x([0-9a-fA-F]{2})/).flatMap((part, index) => index % 2 ? [parseInt(part, 16)] : [...encoder.encode(part)]);
}
const percent = (text) => typed(text).map((byte) => byte < 128 && /[\w.-]/.test(String.fromCharCode(byte))
  ? String.fromCharCode(byte) : "%" + hex(byte)).join("");
// Writes a value. Controls, and marks that would turn the text around, are escapes in another colour.
function write(place, data) {
  pieces(data, /([\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ufeff]+)/).forEach((part, index) => {
    if (index % 2) add(place, "span", part, "escape"); else place.append(part);
  });
}
function excerpt(object, name) {
  const place = document.createElement("span"), data = field(object, name), whole = object[name + "_bytes"];
  place.className = "data";
  write(place, data);
  if (whole) add(place, "span", " … " + bytes(whole) + " in total", "quiet");
  else if (data.length === 0) add(place, "span", "empty", "quiet");
  return place;
}
const keysAddress = (names) => "#keys?" + new URLSearchParams(Object.entries(names).filter(([, text]) => text));
function keysLink(text, names) {
  const link = document.createElement("a");
  Object.assign(link, { textContent: text, href: keysAddress(names), className: "data" });
  return link;
}
// "db 3" for the bucket of that Redis database.
function database(bucket) {
  const match = /^redis(?::([1-9]|1[0-5]))?$/.exec(bucket);
  return match ? "db " + (match[1] || 0) : null;
}

// The address holds bucket, prefix and key, so that a view can be sent to somebody, and the back button works.
function showKeys(wanted) {
  const [bucket, prefix, key] = ["bucket", "prefix", "key"].map((name) => label(Uint8Array.from(typed(wanted.get(name) || ""))));
  $("bucket").value = bucket;
  $("prefix").value = prefix;
  if (browser.search?.bucket !== bucket || browser.search.prefix !== prefix) beginSearch(bucket, prefix);
  openKey(bucket, key);
  markOpened();
}
function goToKeys(key) {
  const address = keysAddress({ bucket: $("bucket").value, prefix: $("prefix").value, key });
  browser.search = null;
  if (location.hash === address) showTab(); else location.hash = address;
}
$("search").onsubmit = (event) => {
  event.preventDefault();
  goToKeys("");
};
$("open-key").onclick = () => $("search").reportValidity() && ($("prefix").value ? goToKeys($("prefix").value) : $("prefix").focus());
$("bucket").oninput = () => showBuckets();
$("keys-more").onclick = () => searchOn(browser.search);

function takeBuckets(list) {
  browser.buckets = list.buckets.map((one) => ({ ...one, name: nameOf(one, "bucket") }));
  browser.isComplete = list.complete;
  showBuckets();
}
function showBuckets() {
  const place = $("buckets-panel"), begun = $("bucket").value, current = browser.search?.bucket;
  const matching = browser.buckets.filter((one) => begun === current || one.name.includes(begun));
  const shown = matching.filter((one, index) => index < 24 || one.name === current);
  place.replaceChildren();
  for (const one of shown) {
    const chip = place.appendChild(keysLink(one.name, { bucket: one.name }));
    chip.className = "chip";
    if (one.name === current) chip.setAttribute("aria-current", "true");
    const notes = [database(one.name), one.keys === null ? null : counted(one.keys, "key")].filter(Boolean);
    if (notes.length > 0) add(chip, "small", notes.join(" · "));
  }
  const note = matching.length > shown.length ? count(matching.length - shown.length) + " more; type part of a name to filter"
    : !browser.isComplete ? "this list may be incomplete; type the name of any other bucket" : browser.buckets.length === 0 ? "no buckets to show" : "";
  if (note) add(place, "span", note, "quiet");
}

function beginSearch(bucket, prefix) {
  const search = browser.search = { bucket, prefix, keys: [], cursor: "0", searched: 0 };
  if (!bucket) search.note = "Choose a bucket.";
  if (browser.buckets.find((one) => one.name === bucket)?.may_list === false) {
    search.note = "You do not have permission to list this bucket. Type the full name of a key and choose Open key.";
  }
  showBuckets();
  if (search.note) showFound(search); else searchOn(search);
}
// A page may be empty although more follow, so it asks until it has enough, or has taken long enough.
async function searchOn(search) {
  const wanted = search.keys.length + keysWanted, end = performance.now() + searchTime;
  Object.assign(search, { isRunning: true, problem: null });
  showFound(search);
  while (search.isRunning) {
    const { found, problem } = await attempt(
      `/v1/keys?bucket=${percent(search.bucket)}&prefix=${percent(search.prefix)}&cursor=${search.cursor}&limit=${wanted - search.keys.length}`);
    if (browser.search !== search) return;
    if (found) {
      search.keys = [...search.keys, ...found.keys.map((one) => nameOf(one, "key"))];
      if (!search.bucket.endsWith("@ordered")) search.keys.sort(naturally);
      Object.assign(search, { cursor: found.cursor, searched: found.searched });
    }
    search.problem = problem;
    search.isRunning = !problem && search.cursor !== null && search.keys.length < wanted && performance.now() < end;
    showFound(search);
  }
}
const naturally = new Intl.Collator("en", { numeric: true }).compare;
function showFound(search) {
  const list = $("key-list"), isFull = search.keys.length >= keysMax, scrolled = list.scrollTop;
  list.replaceChildren();
  for (const key of search.keys) add(list, "li").append(keysLink(key, { bucket: search.bucket, prefix: search.prefix, key }));
  list.scrollTop = scrolled;
  markOpened();
  const part = search.searched < 0.01 ? "less than 1" : Math.floor(100 * search.searched);
  const rest = search.searched === null ? " so far" : " found, " + part + "% of the bucket searched";
  const found = counted(search.keys.length, "key") + (search.cursor === null ? "" : rest);
  $("keys-note").className = search.problem ? "problem" : "quiet";
  $("keys-note").textContent = search.note || search.problem
    || (search.isRunning ? "searching… " : "") + found + (isFull ? "; use a longer prefix to find the rest" : "");
  $("keys-more").hidden = Boolean(search.note) || search.isRunning || search.cursor === null || isFull;
}
function markOpened() {
  for (const link of $("key-list").querySelectorAll("a")) link.setAttribute("aria-current", link.textContent === browser.opened?.key);
}

async function openKey(bucket, key) {
  const opened = browser.opened = { bucket, key, query: `bucket=${percent(bucket)}&key=${percent(key)}` };
  const place = $("key");
  place.replaceChildren();
  place.classList.toggle("opened", Boolean(bucket && key));
  if (!bucket || !key) return void add(place, "p", "Choose a key to see its value, its TTL and its replicas.", "quiet");
  const head = add(place, "div", undefined, "key-head");
  add(head, "h2", key, "data");
  add(head, "button", "Reload").onclick = () => openKey(bucket, key);
  const values = add(place, "div", undefined, "values");
  add(values, "p", "reading…", "quiet");
  head.scrollIntoView({ block: "nearest" });
  // Before the read, which repairs what it finds behind.
  const replicas = await attempt("/v1/explain?" + opened.query);
  if (browser.opened !== opened) return;
  const read = replicas.isDenied ? replicas : await attempt("/v1/key?" + opened.query);
  if (browser.opened !== opened) return;
  values.replaceChildren();
  if (read.found) showValues(values, read.found, opened); else add(values, "p", read.problem, "problem");
  if (!replicas.isDenied) showReplicas(add(place, "div", undefined, "replicas"), replicas);
}
function showValues(place, { siblings, merged }, opened) {
  if (siblings.length === 0) add(place, "p", "Key not found. It was never written, was deleted or has expired.");
  if (siblings.length > 1) add(place, "p", siblings.length + " siblings: these values were written concurrently", "note wait");
  if (merged) showValue(place, merged, "merged", (again) => again.merged, opened);
  siblings.forEach((value, index) => showValue(place, value, siblings.length > 1 ? "sibling " + (index + 1) : null,
    (again) => siblings.length > 1 ? again.siblings.find((one) => one.vtag === value.vtag) : again.siblings[0], opened));
}
// `pick` finds the same value in a later document.
function showValue(parent, value, title, pick, opened) {
  const place = add(parent, "div", undefined, "value");
  const line = add(place, "p", undefined, "value-facts");
  if (title) add(line, "b", title);
  add(line, "span", value.type, "state type");
  if (value.members) add(line, "span", counted(value.count, ...memberWords[value.type]));
  add(line, "span", bytes(value.bytes));
  add(line, "span", value.ttl_ms === null ? "no TTL" : "TTL " + duration(value.ttl_ms / 1000), "ttl");
  add(line, "span", "written " + moment(value.modified_ms));
  if (value.members) return showMembers(place, value, pick, opened);
  const notes = value.metadata.map((one) => [excerpt(one, "name"), excerpt(one, "value")]);
  if (value.content_type !== "") notes.unshift(["content type", excerpt(value, "content_type")]);
  for (const [index, terms] of Object.entries(value.indexes ?? {})) notes.push(["index " + index, terms.join(", ")]);
  if (notes.length > 0) facts(add(place, "dl", undefined, "facts metadata"), notes);
  showString(place, value, title === "merged" ? null : opened);
}
function showString(place, value, opened) {
  const data = field(value, "value"), text = textOf(data), whole = value.value_bytes;
  const forms = { text: (box) => write(box, data), hex: (box) => dump(box, data) };
  if (!whole && isJSON(text)) forms.JSON = (box) => write(box, encoder.encode(indented(text)));
  const tools = add(place, "div", undefined, "tools"), box = add(place, "pre", undefined, "data");
  const show = (form) => {
    box.dataset.form = form;
    box.replaceChildren();
    forms[form](box);
    for (const button of tools.querySelectorAll("button")) button.setAttribute("aria-pressed", button.textContent === form);
  };
  for (const form of Object.keys(forms)) add(tools, "button", form).onclick = () => show(form);
  if (whole) add(tools, "span", "the first " + bytes(data.length) + " of " + bytes(whole), "quiet");
  // A browser cannot ask for a path with these parts.
  if (opened && ![opened.bucket, opened.key].some((name) => name === "." || name === "..")) {
    const path = `/buckets/${percent(opened.bucket)}/keys/${percent(opened.key)}?vtag=${value.vtag}`;
    Object.assign(add(tools, "a", "download"), { href: location.origin + path, download: "value" });
  }
  show(text === null || text.includes("\0") ? "hex" : "text");
}
const dumpWidth = (box) => box.clientWidth < 620 ? 8 : 16;
window.addEventListener("resize", () => {
  for (const box of document.querySelectorAll("pre[data-form=hex]")) {
    if (box.dataset.width !== String(dumpWidth(box))) box.parentNode.querySelector("[aria-pressed=true]").click();
  }
});
function dump(box, data) {
  const width = box.dataset.width = dumpWidth(box), lines = [];
  for (let at = 0; at < data.length; at += width) {
    const row = [...data.subarray(at, at + width)];
    lines.push(at.toString(16).padStart(4, "0") + " " + row.map(hex).join(" ").padEnd(3 * width)
      + row.map((byte) => byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".").join(""));
  }
  box.append(lines.join("\n"));
}
function isJSON(text) {
  try { return /^\s*[[{]/.test(text) && Boolean(JSON.parse(text)); } catch { return false; }
}
// Word by word: parsed and written again, large numbers would be rounded, and fields moved or dropped.
function indented(text) {
  let depth = 0;
  const line = (step) => "\n" + "  ".repeat(Math.min(depth += step, 20));
  return text.match(/"(?:[^"\\]|\\.)*"|\[\s*\]|\{\s*\}|[[\]{},:]|[^\s"[\]{},:]+/g).map((word) =>
    word === "{" || word === "[" ? word + line(1) : word === "}" || word === "]" ? line(-1) + word
      : word === "," ? word + line(0) : word === ":" ? ": " : word).join("");
}

const memberWords = { list: ["element"], set: ["member"], zset: ["member"], hash: ["field"], stream: ["entry", "entries"] };
function memberColumns(type, members, from) {
  const place = ["#", (_, index) => String(from + index), "place"], part = (name) => [name, (one) => excerpt(one, name)];
  const ttl = ["TTL", (one) => one.ttl_ms === null ? "" : duration(one.ttl_ms / 1000), "number"];
  const entry = (one) => {
    const list = document.createElement("dl");
    list.className = "facts metadata";
    facts(list, one.fields.map((pair) => [excerpt(pair, "field"), excerpt(pair, "value")]));
    if (one.count > one.fields.length) facts(list, [["…", count(one.count - one.fields.length) + " more"]]);
    return list;
  };
  return {
    list: [place, part("value")], set: [place, part("member")], zset: [place, part("member"), ["score", (one) => one.score, "number"]],
    hash: [part("field"), part("value"), ...(members.some((one) => one.ttl_ms !== null) ? [ttl] : [])],
    stream: [["ID", (one) => one.id, "id"], ["fields", entry]],
  }[type];
}
function showMembers(parent, first, pick, opened) {
  const tools = add(parent, "form", undefined, "tools"), place = add(parent, "div", undefined, "members");
  // Parts end by their bytes too, so the way back is remembered.
  const before = [];
  const go = async (from) => {
    const { found, problem } = await attempt(`/v1/key?${opened.query}&from=${from}`);
    const value = found && pick(found);
    if (value?.type === first.type) return show(value, from);
    place.replaceChildren();
    add(place, "p", problem || "The key has changed since it was loaded. Choose Reload.", "problem");
  };
  const show = (value, from) => {
    tools.replaceChildren();
    place.replaceChildren();
    table(place, memberColumns(value.type, value.members, from), value.members);
    if (from === 0 && value.next === null) return;
    const step = (text, isPossible, where) => Object.assign(add(tools, "button", text), { type: "button", disabled: !isPossible, onclick: () => go(where()) });
    step("previous", from > 0, () => before.pop() ?? Math.max(0, from - keysWanted));
    step("next", value.next !== null, () => before.push(from) && value.next);
    const start = add(add(tools, "label", "from ", "quiet"), "input");
    Object.assign(start, { type: "number", min: 0, max: value.count - 1, value: from, required: true });
    add(tools, "span", "to " + count(from + value.members.length - 1) + " of " + count(value.count), "quiet");
    tools.onsubmit = (event) => {
      event.preventDefault();
      before.length = 0;
      go(start.valueAsNumber);
    };
  };
  show(first, 0);
}
function showReplicas(place, { found, problem }) {
  const title = add(place, "h2", "Replicas ");
  if (!found) return void add(place, "p", problem, "problem");
  add(title, "span", "partition " + found.partition + ", state before this read ", "quiet");
  title.append(badge(found.in_sync ? "in sync" : "not in sync", found.in_sync ? "good" : "wait"));
  const holds = (one) => !one.reachable ? badge("not responding", "bad") : one.corrupt ? badge("corrupt", "bad")
    : one.role !== "primary" ? "hints only" : one.behind ? badge("out of date", "wait")
      : one.context === null ? "nothing" : one.expired ? "expired" : one.siblings === 0 ? "tombstone" : counted(one.siblings, "version");
  table(place, [
    ["node", (one) => one.name], ["contents", holds], ["size", (one) => one.digest ? bytes(one.bytes) : "–", "number"],
    ["pending hints", (one) => count(one.hints_waiting), "number"], ["digest", (one) => one.digest ? one.digest.slice(0, 8) : "–", "number data"],
  ], found.owners).className = "stacks";
}
