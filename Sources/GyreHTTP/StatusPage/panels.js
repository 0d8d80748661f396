// The tabs, and the panels for the daily questions. Only what is on the screen is asked for.
const panels = {
  buckets: { tab: "keys", every: 10000, show: (_, list) => takeBuckets(list) },
  usage: { tab: "usage", every: 5000, show: showUsage, needs: "list" },
  top: { tab: "activity", every: 2500, show: showTop, needs: "admin" },
  jobs: { tab: "activity", every: 2500, show: showJobs, needs: "list" },
  clients: { tab: "activity", every: 5000, show: showClients, needs: "admin" },
  settings: { tab: "settings", every: 5000, show: showSettings, needs: "admin" },
};

function showTab() {
  const [, name, query] = /^#?([^?]*)\??(.*)$/.exec(location.hash);
  const tabs = [...document.querySelectorAll("[data-tab]")];
  view.tab = tabs.some((tab) => tab.dataset.tab === name) ? name : "overview";
  for (const tab of tabs) tab.hidden = tab.dataset.tab !== view.tab;
  for (const link of document.querySelectorAll("nav a")) link.setAttribute("aria-current", link.dataset.to === view.tab ? "page" : "false");
  if (view.tab === "keys") {
    document.querySelector("nav a[data-to=keys]").href = location.hash;
    showKeys(new URLSearchParams(query));
  }
  drawCharts();
  pollPanels();
}
async function pollMe() {
  const { found: me } = document.hidden && view.me ? {} : await attempt("/v1/me");
  if (me) {
    view.me = me;
    $("user").textContent = me.user ? "as " + me.user : "";
    $("grants").textContent = me.grants.length > 0 ? "Your grants: " + me.grants.join("  ") : "";
    $("repair-start").hidden = !me.may.includes("repair");
    $("report").hidden = !me.may.includes("report");
    pollPanels();
  }
  setTimeout(pollMe, me ? 10000 : 2000);
}
function pollPanels() {
  if (!view.me || document.hidden) return;
  for (const [name, panel] of Object.entries(panels)) {
    if (panel.tab === view.tab && !panel.isAsking && performance.now() >= (panel.due || 0)) pollPanel(name, panel);
  }
}
async function pollPanel(name, panel) {
  const place = $(name + "-panel"), isAllowed = !panel.needs || view.me.may.includes(name);
  panel.isAsking = true;
  const { found, problem } = isAllowed ? await attempt("/v1/" + name) : { problem: `You need the grant ${panel.needs}:* to see this.` };
  Object.assign(panel, { isAsking: false, due: performance.now() + panel.every });
  // What somebody is copying, or has reached with the keyboard, stays.
  const selection = getSelection(), text = JSON.stringify(found || problem);
  if (text === panel.text || !selection.isCollapsed && place.contains(selection.anchorNode) || place.querySelector(":focus-visible")) return;
  panel.text = text;
  place.replaceChildren();
  if (found) panel.show(place, found); else add(place, "p", problem, isAllowed ? "problem" : "quiet");
}
function warn(place, texts) {
  for (const text of texts) add(place, "p", text, "note wait");
}
const missing = (found) => found.missing.map((one) => "no data from " + one.node + ": " + one.reason);
// A figure above a bar of its part of `most`.
function measure(text, part, most) {
  const place = document.createElement("div");
  place.append(text);
  add(add(place, "div", undefined, "bar"), "div").style.width = Math.min(100, 100 * part / (most || 1)) + "%";
  return place;
}
function bucketLink(one) {
  const name = nameOf(one, "bucket"), link = keysLink(name, { bucket: name });
  if (database(name)) add(link, "small", database(name));
  return link;
}
function keyLink(one) {
  const key = nameOf(one, "key");
  return keysLink(key.replace(/^(.{120}).+/su, "$1…"), { bucket: nameOf(one, "bucket"), key });
}
const keyColumns = [["key", keyLink], ["bucket", bucketLink, "bucket"]];

function showUsage(place, usage) {
  warn(place, usage.warnings);
  const totals = add(place, "div", undefined, "totals");
  figure(totals, (usage.exact ? "" : "about ") + count(usage.keys), "keys");
  figure(totals, bytes(usage.bytes), "one replica");
  figure(totals, bytes(usage.stored_bytes), "all replicas");
  for (const node of usage.nodes) figure(totals, bytes(node.disk_bytes), "on disk at " + node.name);
  const rows = usage.others ? [...usage.buckets, { ...usage.others, isRest: true }] : usage.buckets;
  if (rows.length === 0) return void add(place, "p", "All buckets are empty.", "quiet");
  table(place, [
    ["bucket", (one) => one.isRest ? "all others" : bucketLink(one)], ["keys", (one) => count(one.keys), "number"],
    ["with TTL", (one) => count(one.expiring), "number"], ["one replica", (one) => bytes(one.bytes), "number"],
    ["all replicas", (one) => measure(bytes(one.stored_bytes), one.stored_bytes, usage.stored_bytes), "number measure"],
  ], rows).className = "stacks";
}
function showTop(place, top) {
  warn(place, [...new Set([...missing(top), ...top.warnings || []])]);
  const halves = add(place, "div", undefined, "halves"), hot = add(halves, "div"), large = add(halves, "div");
  const rate = (n) => count(n < 10 ? Math.round(10 * n) / 10 : Math.round(n));
  add(add(hot, "h3", "Hottest "), "span", "requests per second, sampled", "quiet");
  if (top.hottest.length === 0) add(hot, "p", "No recent requests.", "quiet");
  else {
    table(hot, [
      ...keyColumns, ["reads", (one) => rate(one.reads_per_second), "number"], ["writes", (one) => rate(one.writes_per_second), "number"],
      ["total", (one) => measure(rate(one.per_second), one.per_second, top.hottest[0].per_second), "number measure"],
    ], top.hottest.slice(0, 10)).className = "stacks";
  }
  add(add(large, "h3", "Largest "), "span", "size of one replica", "quiet");
  if (top.largest.length === 0) return void add(large, "p", "No key holds 1 KiB or more.", "quiet");
  table(large, [
    ...keyColumns, ["type", (one) => one.near_limit ? badge(one.type + " near its size limit", "wait") : one.type, "word"],
    ["size", (one) => measure(bytes(one.bytes), one.bytes, top.largest[0].bytes), "number measure"],
  ], top.largest.slice(0, 10)).className = "stacks";
}
function showJobs(place, found) {
  warn(place, missing(found));
  const progress = (job) => job.done === null ? (job.total === null ? "–" : count(job.total) + " " + (job.total === 1 ? job.unit.slice(0, -1) : job.unit) + " left")
    : job.total === null ? count(job.done) + " " + job.unit
    : measure(count(job.done) + " of " + count(job.total) + " " + job.unit, job.done, job.total);
  if (found.jobs.length === 0) add(place, "p", "No jobs are running.", "quiet");
  else {
    table(place, [
      ["job", (job) => job.kind, "word"], ["node", (job) => job.node], ["description", (job) => job.what], ["progress", progress, "number measure"],
      ["elapsed", (job) => duration(job.seconds), "number"],
    ], found.jobs).className = "stacks";
  }
  const last = found.last_backup;
  add(add(place, "p", undefined, "backup"), "b", "Last backup ").after(!last ? "none recorded"
    : `finished ${duration(last.seconds_ago)} ago, ${moment(last.ended_ms)}: ${counted(last.keys, "key")}, ${bytes(last.bytes)}, in ${last.path}`);
}
function showClients(place, found) {
  warn(place, missing(found));
  const totals = add(place, "div", undefined, "totals");
  figure(totals, count(found.total), "total");
  for (const [protocol, number] of Object.entries(found.protocols)) figure(totals, count(number), protocol);
  const text = (name, title = name) => [title, (one) => one[name] ? nameOf(one, name) : "–"];
  table(place, [
    ["address", (one) => one.address ?? "–", "word"], text("node"), ["protocol", (one) => one.protocol + (one.encrypted ? ", TLS" : ""), "word"], text("user"), text("name"),
    text("last_command", "last command"), ["age", (one) => duration(one.age_seconds), "number"], ["idle", (one) => duration(one.idle_seconds), "number"],
  ], found.clients.sort((a, b) => a.idle_seconds - b.idle_seconds).slice(0, 200)).className = "stacks";
  const more = found.left_out + Math.max(0, found.clients.length - 200);
  if (more > 0) add(place, "p", count(more) + " more not shown; run 'gyre clients' to list them", "quiet");
}
function showSettings(place, found) {
  warn(place, found.nodes.filter((node) => node.error).map((node) => "no data from " + node.name + ": " + node.error.message));
  const byName = new Map();
  // One line for all nodes that have the same.
  for (const node of found.nodes) {
    for (const setting of node.settings) {
      const lines = byName.get(setting.name) || byName.set(setting.name, new Map()).get(setting.name);
      const same = JSON.stringify([setting.value, setting.origin, setting.at_start]);
      (lines.get(same) || lines.set(same, { ...setting, nodes: [], isFirst: lines.size === 0 }).get(same)).nodes.push(node.name);
    }
  }
  const rows = [...byName.values()].flatMap((lines) => [...lines.values()]);
  const origin = (one) => one.origin === "changed" ? badge("changed; was " + (one.at_start ?? "not set") + " at startup", "wait") : one.origin;
  const show = (title, note, some) => {
    add(add(place, "h3", title + " "), "span", note, "quiet");
    table(place, [
      ["setting", (one) => one.isFirst ? one.name : "", "data"], ["value", (one) => one.value ?? "–", "data"],
      ["nodes", (one) => one.nodes.length === found.nodes.length ? "all" : one.nodes.join(", ")], ["source", origin],
    ], some).className = "settings";
  };
  show("Changeable at run time", "gyre settings set NAME=VALUE", rows.filter((one) => one.changeable));
  show("Fixed at startup", "", rows.filter((one) => !one.changeable));
}

window.addEventListener("hashchange", showTab);
setInterval(pollPanels, 500);
showTab();
pollMe();
