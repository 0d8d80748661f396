"use strict";
const $ = (id) => document.getElementById(id);
// Red is reserved for nodes that are down.
const palette = ["#2f6fed", "#e8862a", "#1f9d61", "#b0479b", "#0e9aa7", "#8a6d1d", "#6657d9", "#5b7a2c", "#4f7391", "#86628f"];
const view = { nodes: [], colours: new Map(), serving: null, seconds: [], lastAnswer: 0, repair: null, title: "Gyre" };

async function ask(path, options, patience = 4000) {
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), patience);
  try {
    // The whole address, as the page's own may have a user in it, and then no path can be fetched.
    const response = await fetch(location.origin + path, { ...options, signal: stop.signal, cache: "no-store" });
    const document = await response.json();
    return { ok: response.ok, status: response.status, document };
  } finally { clearTimeout(timer); }
}
// The document as `found`, or a `problem` in words.
async function attempt(path) {
  try {
    const { ok, status, document } = await ask(path, {}, 15000);
    return ok ? { found: document } : { problem: document.message, isDenied: status === 403 };
  } catch (error) { return { problem: "this node is not responding" }; }
}
function add(parent, name, text, kind) {
  const element = document.createElement(name);
  if (text !== undefined) element.textContent = text;
  if (kind) element.className = kind;
  parent.appendChild(element);
  return element;
}
const count = (n) => n === null || n === undefined ? "–" : n.toLocaleString("en");
const counted = (n, one, many = one + "s") => count(n) + " " + (n === 1 ? one : many);
function duration(seconds) {
  if (seconds === null) return "–";
  const units = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]], whole = Math.round(seconds);
  const first = units.findIndex(([, size]) => whole >= size || size === 1);
  const parts = units.map(([unit, size], index) => [Math.floor((index ? whole % units[index - 1][1] : whole) / size), unit]);
  return parts.slice(first, first + 2).filter(([n], index) => n > 0 || index === 0).map(([n, unit]) => count(n) + "\u00a0" + unit).join(" ");
}
// Year first, in the browser's time zone.
const moment = (ms) => new Date(ms).toLocaleString("sv-SE");
function badge(text, kind) {
  return Object.assign(document.createElement("span"), { textContent: text, className: "state " + kind });
}
// A column is its title, what gives a row's text or element, and its classes.
function table(place, columns, rows) {
  const all = add(place, "table"), head = add(all, "tr");
  for (const [title, , kind] of columns) add(head, "th", title, kind);
  rows.forEach((row, index) => {
    const line = add(all, "tr");
    for (const [title, content, kind] of columns) {
      const cell = add(line, "td", undefined, kind);
      cell.dataset.title = title;
      cell.append(content(row, index));
    }
  });
  return all;
}
function facts(list, pairs) {
  for (const [name, content] of pairs) {
    add(list, "dt").append(name);
    add(list, "dd").append(content);
  }
}
function bytes(n) {
  if (n === null || n === undefined) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (n >= 1024 && unit < units.length - 1) { n /= 1024; unit += 1; }
  return (unit === 0 ? n : n.toFixed(n < 100 ? 1 : 0)) + "\u00a0" + units[unit];
}
function time(us) {
  if (!us) return "–";
  if (us < 1000) return us + " µs";
  if (us < 1e6) return (us / 1000).toFixed(us < 10000 ? 1 : 0) + " ms";
  return (us / 1e6).toFixed(1) + " s";
}
function colour(name) {
  if (!view.colours.has(name)) view.colours.set(name, palette[view.colours.size % palette.length]);
  return view.colours.get(name);
}
function say(kind, text) {
  $("verdict").className = "verdict " + kind;
  $("verdict").textContent = text;
}
// What is shown is no longer the present, and all of it looks so, the tab as well, until an answer comes.
function lose(text) {
  say("bad", text);
  document.body.className = "stale";
  document.title = "○ no response · " + view.title;
}

async function pollStatus() {
  try {
    const { ok, document: status } = await ask("/v1/status");
    if (!ok) return lose("status unavailable: " + (status.message || "no response"));
    view.lastAnswer = Date.now();
    document.body.className = "";
    view.nodes = status.nodes.filter((node) => node.state !== "removed");
    view.deleted = status.deleted;
    for (const node of view.nodes) colour(node.name);
    $("cluster").textContent = "cluster " + status.cluster + (status.cluster_id ? " · ID " + status.cluster_id : "");
    const own = view.nodes.find((node) => node.node === view.serving)?.name;
    if (own) $("serving").textContent = "· served by " + own;
    if (own) for (const place of document.querySelectorAll(".own")) place.textContent = own;
    view.title = "Gyre · " + status.cluster + (own ? " · " + own : "");
    document.title = (status.healthy ? "● " : "▲ ") + view.title;
    const wrong = status.problems.length;
    say(status.healthy ? "good" : "bad", status.healthy ? "healthy" : wrong === 1 ? "1 problem" : wrong + " problems");
    const list = $("problems");
    // Left alone while it is the same, so that a command in it can be copied.
    if (list.textContent !== status.problems.join("")) {
      list.replaceChildren();
      for (const problem of status.problems) add(list, "li", problem);
    }
    list.hidden = wrong === 0;
    const backups = (status.backups ?? []).filter((one) => one.max_age_s !== null).map((one) => one.summary);
    $("open").textContent = [status.strict?.summary, ...(status.notes ?? []), status.open, ...backups]
      .filter(Boolean).join("; ");
    showNodes();
    showHints();
    drawRing(status.ring);
    drawRegions(status.region, status.regions ?? []);
  } catch (error) {
    lose("this node is not responding");
  } finally { setTimeout(pollStatus, 1500); }
}
// Asks for the seconds that it lacks, and for all when those do not join the ones that it has.
async function pollStats(wanted) {
  let isWhole = false;
  try {
    const { ok, document: stats } = await ask("/stats?seconds=" + wanted);
    if (ok) {
      const joint = stats.node === view.serving ? view.seconds.findIndex((one) => one.time_ms === stats.seconds[0]?.time_ms) : -1;
      isWhole = joint >= 0 || wanted === shown;
      view.serving = stats.node;
      if (isWhole) view.seconds = [...view.seconds.slice(0, Math.max(0, joint)), ...stats.seconds].slice(-shown);
      drawCharts();
      showFacts();
    }
  } catch (error) { /* the verdict says that the node does not answer */ }
  setTimeout(pollStats, 1000, isWhole ? 4 : shown);
}
// "down" is what its peers have concluded; "silent" gave no report, and may well run.
const fate = (node) => node.state === "down" ? "down" : node.health_fault ? "degraded" : node.keys === null ? "silent" : node.state;
const isOut = (node) => ["down", "silent"].includes(fate(node));
const fateText = (node) => ({ silent: "not responding", degraded: "degraded: " + node.health_fault })[fate(node)] || node.state;
function showNodes() {
  const list = $("nodes");
  list.replaceChildren();
  for (const node of view.nodes) {
    const row = add(list, "div", undefined, "node");
    row.dataset.name = node.name;
    row.dataset.state = fate(node);
    row.style.setProperty("--owner", colour(node.name));
    const who = add(row, "div", undefined, "who");
    add(who, "b", node.name);
    if (node.node === view.serving) add(who, "span", " this node", "quiet");
    add(who, "span", node.address + (node.zone ? " · zone " + node.zone : ""), "address");
    const cut = (node.cannot_reach || []).map((other) => other.name || other.address);
    if (cut.length > 0) add(who, "span", "cannot reach " + cut.join(", "), "address problem");
    add(row, "div", undefined, "badge").append(badge(fateText(node), fate(node) === "down" ? "dead" : fate(node) === "normal" ? "good" : "wait"));
    figure(row, (node.share * 100).toFixed(1) + "%", "of the ring");
    figure(row, count(node.keys), "keys");
    figure(row, bytes(node.disk_bytes), "on disk" + (node.disk_free_bytes ? ", " + bytes(node.disk_free_bytes) + " free" : ""));
    figure(row, load(node), "requests/s");
  }
}
function figure(row, text, label) {
  const cell = add(row, "div", text, "figure");
  add(cell, "small", label);
}
const earlier = new Map();
function load(node) {
  if (!node.counters) return "–";
  const sum = node.counters.reads_answered + node.counters.writes_stored + node.counters.writes_unknown;
  const now = performance.now();
  const before = earlier.get(node.node);
  earlier.set(node.node, { sum, now });
  if (!before || sum < before.sum || now - before.now < 200) return before && before.text || "–";
  const text = count(Math.round((sum - before.sum) * 1000 / (now - before.now)));
  earlier.get(node.node).text = text;
  return text;
}
function showHints() {
  const place = $("hints");
  place.replaceChildren();
  const waiting = view.nodes.filter((node) => node.hints_pending > 0);
  if (waiting.length === 0) {
    add(place, "p", "No hints are waiting to be delivered.", "quiet");
    return;
  }
  table(place, [
    ["target node", (node) => node.name], ["hints", (node) => count(node.hints_pending), "number"],
    ["size", (node) => bytes(node.hint_bytes), "number"], ["lag", (node) => duration(node.lag_s), "number"],
  ], waiting);
}
function showFacts() {
  const last = view.seconds[view.seconds.length - 1];
  if (!last) return;
  const list = $("facts");
  list.replaceChildren();
  const all = [
    ["connections", count(last.connections)], ["memory", bytes(last.resident_bytes)],
    ["event loop delay", time(last.loop_delay_us)], ["requests in flight", bytes(last.request_bytes)],
    ["received", bytes(last.received_bytes)], ["sent", bytes(last.sent_bytes)],
  ];
  if (view.deleted) all.push(["tombstones", count(view.deleted.tombstones)]);
  if (view.deleted && view.deleted.waits_for.length > 0) all.push(["tombstones are kept until", view.deleted.waits_for.join(", ")]);
  for (const node of view.nodes) if (node.transfers > 0) all.push(["partitions to transfer on " + node.name, count(node.transfers)]);
  facts(list, all);
}
$("repair-start").onclick = async () => {
  $("repair-start").disabled = true;
  try {
    const { ok, document: repair } = await ask("/v1/repair", { method: "POST" });
    view.repair = repair;
    showRepair(ok ? null : repair.message);
    if (ok) return followRepair(repair.id);
  } catch (error) { showRepair("this node is not responding"); }
  $("repair-start").disabled = false;
};
async function followRepair(id) {
  try {
    const { ok, document: repair } = await ask("/v1/repair/" + id);
    if (ok) view.repair = repair;
    showRepair(ok ? null : repair.message);
    if (ok && repair.state === "running") return setTimeout(() => followRepair(id), 1000);
  } catch (error) { showRepair("this node is not responding"); }
  $("repair-start").disabled = false;
}
function showRepair(problem) {
  const place = $("repair");
  place.replaceChildren();
  if (problem) return void add(place, "p", problem);
  const repair = view.repair;
  if (!repair) return void add(place, "p", "Repair runs automatically in the background. If you start one from this page, its progress appears here.", "quiet");
  const done = repair.partitions_compared + repair.partitions_failed;
  add(place, "p", repair.state + ": " + count(done) + " of " + counted(repair.partitions_planned, "comparison") + ", "
    + counted(repair.keys_differing, "key") + " differed, " + count(repair.keys_repaired) + " repaired");
  const bar = add(add(place, "div", undefined, "bar"), "div");
  bar.style.width = (repair.partitions_planned ? 100 * done / repair.partitions_planned : 100) + "%";
  for (const line of repair.errors.concat(repair.notes || [])) add(place, "p", line);
}

// One arc a node, as long as its share. That of a node that does not answer is empty.
function shape(parent, name, attributes, text) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, value);
  if (text !== undefined) element.textContent = text;
  return parent.appendChild(element);
}
function drawRegions(own, links) {
  $("regions-card").hidden = links.length === 0;
  const svg = $("regions");
  const middle = 32 * links.length;
  svg.replaceChildren();
  svg.setAttribute("viewBox", "0 0 520 " + 2 * middle);
  const box = (x, y, name, note) => {
    shape(svg, "rect", { x, y: y - 24, width: 120, height: 48, rx: 10 });
    const fit = name.length > 12 ? { textLength: 110, lengthAdjust: "spacingAndGlyphs" } : {};
    shape(svg, "text", { x: x + 60, y: y - 3, class: "name", ...fit }, name);
    shape(svg, "text", { x: x + 60, y: y + 15 }, note);
  };
  links.forEach((link, index) => {
    const y = 64 * index + 32;
    const kind = link.state === "down" ? "bad" : link.state === "up" && link.lag_s < 60 ? "good" : "wait";
    shape(svg, "path", { d: `M121 ${middle} C150 ${middle} 130 ${y} 160 ${y} H399`, class: kind });
    shape(svg, "text", { x: 275, y: y - 8, class: "name" }, `${link.state}, lag ${link.lag_s.toFixed(1)} s`);
    const trip = link.round_trip_ms === null ? "" : `, round trip ${link.round_trip_ms} ms`;
    shape(svg, "text", { x: 275, y: y + 18 }, bytes(link.waiting_bytes) + " pending" + trip);
    box(399, y, link.region, `${link.connected} of ${counted(link.nodes, "node")}`);
  });
  if (links.length > 0) box(1, middle, own, "this region");
}
function drawRing(ring) {
  const svg = $("ring");
  const key = JSON.stringify([ring, view.nodes.map((node) => [node.name, fate(node), node.share])]);
  if (svg.dataset.key === key) return;
  svg.dataset.key = key;
  svg.replaceChildren();
  const point = (radius, turn) => {
    const angle = 2 * Math.PI * turn - Math.PI / 2;
    return (radius * Math.cos(angle)).toFixed(3) + " " + (radius * Math.sin(angle)).toFixed(3);
  };
  const legend = $("legend"), owners = view.nodes.filter((node) => node.share > 0);
  legend.replaceChildren();
  if (owners.length === 0) shape(svg, "circle", { r: 86, class: "track" });
  let start = 0;
  for (const node of owners) {
    const gap = Math.min(0.004, node.share / 4), from = start + gap, to = start + node.share - gap, wide = to - from > 0.5 ? 1 : 0;
    const text = node.name + " " + (node.share * 100).toFixed(1) + "%" + (isOut(node) ? ", " + fateText(node) : "");
    const arc = shape(svg, "path", {
      d: `M${point(104, from)} A104 104 0 ${wide} 1 ${point(104, to)} L${point(72, to)} A72 72 0 ${wide} 0 ${point(72, from)} Z`,
      fill: colour(node.name), "data-name": node.name, "data-state": fate(node),
    });
    shape(arc, "title", {}, text);
    const item = add(legend, "li");
    item.dataset.state = fate(node);
    add(item, "span", undefined, "swatch").style.setProperty("--owner", colour(node.name));
    item.append(text);
    start += node.share;
  }
  if (!ring) return;
  shape(svg, "text", { class: "middle", y: -4 }, owners.filter((node) => !isOut(node)).length + " of " + owners.length + " up");
  shape(svg, "text", { class: "under", y: 12 }, counted(ring.partitions, "partition"));
  shape(svg, "text", { class: "under", y: 25 }, counted(ring.replicas, "replica") + " of every key");
  if (!ring.agreed) shape(svg, "text", { class: "under", y: 38 }, "ring views differ");
}
const style = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
function prepare(canvas) {
  const scale = window.devicePixelRatio || 1;
  const width = canvas.clientWidth, height = canvas.clientHeight;
  if (canvas.width !== Math.round(width * scale)) canvas.width = Math.round(width * scale);
  if (canvas.height !== Math.round(height * scale)) canvas.height = Math.round(height * scale);
  const pen = canvas.getContext("2d");
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  pen.clearRect(0, 0, width, height);
  pen.font = "11px system-ui, sans-serif";
  return { pen, width, height };
}
const left = 52, below = 24, shown = 120;
function chart(id, lines, marks, place, label) {
  const { pen, width, height } = prepare($(id));
  pen.strokeStyle = style("--grid");
  pen.fillStyle = style("--quiet");
  pen.textAlign = "right";
  pen.textBaseline = "middle";
  pen.lineWidth = 1;
  for (const mark of marks) {
    const y = Math.round(place(mark, height)) + 0.5;
    pen.beginPath();
    pen.moveTo(left, y);
    pen.lineTo(width, y);
    pen.stroke();
    pen.fillText(label(mark), left - 6, y);
  }
  const x = (index, length) => left + (width - left - 3) * (shown - length + index) / (shown - 1);
  // Times of day: they stay true when the node is gone and the chart stands still.
  const end = view.seconds[view.seconds.length - 1].time_ms;
  pen.textAlign = "center";
  for (let at = end - end % 30000; at > end - 1000 * (shown - 1); at -= 30000) {
    const middle = Math.round(x(shown - 1 - (end - at) / 1000, shown)) + 0.5;
    pen.beginPath();
    pen.moveTo(middle, 10);
    pen.lineTo(middle, height - below);
    pen.stroke();
    if (middle < width - 24) pen.fillText(new Date(at).toLocaleTimeString("en-GB"), middle, height - 7);
  }
  for (const { values, name } of lines) {
    pen.strokeStyle = style(name);
    pen.fillStyle = style(name);
    pen.lineWidth = 1.7;
    pen.lineJoin = "round";
    pen.beginPath();
    let isDown = false;
    values.forEach((value, index) => {
      if (value === null) { isDown = false; return; }
      const at = [x(index, values.length), place(value, height)];
      if (isDown) pen.lineTo(...at); else pen.moveTo(...at);
      isDown = true;
    });
    pen.stroke();
    const last = values[values.length - 1];
    if (last !== null && last !== undefined) {
      pen.beginPath();
      pen.arc(x(values.length - 1, values.length), place(last, height), 2.5, 0, 7);
      pen.fill();
    }
  }
}
function numbers(id, items) {
  const place = $(id);
  place.replaceChildren();
  for (const [name, text, kind] of items) {
    const item = add(place, "span");
    add(item, "span", undefined, "swatch").style.background = "var(" + kind + ")";
    item.append(name + " ");
    add(item, "i", text);
  }
}
function drawCharts() {
  const seconds = view.seconds;
  if (seconds.length === 0 || view.tab !== "overview") return;
  const puts = seconds.map((second) => second.operations.put.count + second.operations.delete.count);
  const gets = seconds.map((second) => second.operations.get.count + second.operations.query.count);
  const bad = seconds.map((second) => ["put", "get", "delete", "query"].reduce(
    (sum, name) => sum + second.operations[name].count - second.operations[name].good, 0));
  const most = Math.max(10, ...puts, ...gets, ...bad);
  const step = niceStep(most / 3);
  const top = Math.ceil(most / step) * step;
  const marks = [];
  for (let mark = 0; mark <= top; mark += step) marks.push(mark);
  const linear = (value, height) => height - below - (height - below - 10) * value / top;
  const lines = [{ values: puts, name: "--put" }, { values: gets, name: "--get" }];
  if (bad.some((value) => value > 0)) lines.push({ values: bad, name: "--bad" });
  chart("rate", lines, marks, linear, (mark) => count(mark));
  const end = seconds.length - 1;
  numbers("rate-numbers", [
    ["writes", count(puts[end]), "--put"], ["reads", count(gets[end]), "--get"], ["failed", count(bad[end]), "--bad"],
  ]);
  drawLatency(seconds);
}
function niceStep(least) {
  const power = Math.pow(10, Math.floor(Math.log10(least)));
  for (const factor of [1, 2, 5, 10]) if (factor * power >= least) return factor * power;
  return 10 * power;
}
function drawLatency(seconds) {
  const worst = (name) => seconds.map((second) => {
    const both = ["put", "get", "delete"].map((kind) => second.operations[kind]).filter((one) => one.count > 0);
    return both.length === 0 ? null : Math.max(1, ...both.map((one) => one[name]));
  });
  const lines = ["p50", "p90", "p99"].map((name) => ({ values: worst(name + "_us"), name: "--" + name }));
  const all = lines.flatMap((line) => line.values).filter((value) => value !== null);
  const low = Math.floor(Math.log10(Math.min(1000, ...all)));
  const high = Math.max(low + 2, Math.ceil(Math.log10(Math.max(1000, ...all) + 1)));
  const marks = [];
  for (let power = low; power <= high; power += 1) marks.push(Math.pow(10, power));
  const logarithmic = (value, height) =>
    height - below - (height - below - 10) * (Math.log10(Math.max(value, Math.pow(10, low))) - low) / (high - low);
  chart("latency", lines, marks, logarithmic, (mark) => mark < 1000 ? mark + " µs" : mark < 1e6 ? mark / 1000 + " ms"
    : mark / 1e6 + " s");
  const end = seconds.length - 1;
  numbers("latency-numbers", lines.map((line) => [line.name.slice(2), time(line.values[end]), line.name]));
}
setInterval(() => {
  const age = (Date.now() - view.lastAnswer) / 1000;
  $("freshness").textContent = view.lastAnswer === 0 ? "no response yet"
    : document.body.className === "" ? "live" : "last response " + Math.round(age) + " s ago";
}, 1000);
window.addEventListener("resize", drawCharts);
showRepair(null);
pollStats(shown).then(pollStatus);
