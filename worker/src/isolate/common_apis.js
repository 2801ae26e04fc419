// Calls the built-in APIs that scripts commonly use and whose first call is slow, before the base image is captured.
// ICU then has its lists of locales and time zones and the data that all locales share, and V8 has compiled the prelude's
// part of each API. Every page that this retains adds to the cost of a session's forks, so it covers few locales.
{
  const ROUNDS = 12;
  const date = new Date("2024-07-15T12:30:00Z");
  const amount = 1234.5;

  // V8 empties its cache of date patterns when it has more than eight locales.
  for (const locale of ["en-GB", "en", "en-US"]) {
    for (const timeZone of ["UTC", "America/New_York", "Europe/London"]) {
      new Intl.DateTimeFormat(locale, { timeZone, dateStyle: "full", timeStyle: "long" }).formatToParts(date);
    }
    new Intl.DateTimeFormat(locale, { year: "numeric", month: "short", day: "numeric" }).resolvedOptions();
    for (const currency of ["USD", "EUR"]) new Intl.NumberFormat(locale, { style: "currency", currency }).format(amount);
    new Intl.NumberFormat(locale, { style: "percent" }).format(amount);
    new Intl.NumberFormat(locale, { notation: "compact" }).format(amount);
    new Intl.NumberFormat(locale, { style: "unit", unit: "megabyte" }).format(amount);
    new Intl.Collator(locale, { numeric: true }).compare("\u00e4 2", "a 10");
    new Intl.ListFormat(locale).format(["a", "b", "c"]);
    new Intl.PluralRules(locale).select(2);
    new Intl.RelativeTimeFormat(locale).format(-2, "day");
  }
  new Intl.DisplayNames("en", { type: "region" }).of("US");
  Array.from(new Intl.Segmenter("en").segment("a b"));
  Array.from(new Intl.Segmenter("en", { granularity: "word" }).segment("a b"));
  for (const form of ["NFC", "NFD", "NFKC", "NFKD"]) "\u00e4\u0101".normalize(form).toUpperCase();
  /[\p{L}\p{Script=Latin}\p{Diacritic}\p{Extended_Pictographic}]/iu.test("\u0101");
  /[a-z\u0101]/i.test("\u0101");

  for (let round = 0; round < ROUNDS; round++) {
    for (const locale of [undefined, "en-US"]) {
      amount.toLocaleString(locale);
      date.toLocaleString(locale);
      date.toLocaleDateString(locale);
      date.toLocaleTimeString(locale);
    }
    date.toString();

    const rows = Array.from({ length: 30 }, (_, id) => ({ id, "full name": `it's row\n${id}`, share: id / 8, tags: ["a"] }));
    console.log({ rows: rows.slice(0, 8), shares: rows.map((row) => row.share) });

    const url = new URL("../a?b=c%20d&e=f", "https://example.com/g/h");
    const query = url.searchParams;
    query.set("b", `${query.get("b")} ${query.has("e")} ${[...query]}`);
    query.delete("e");
    url.pathname = url.hash = "i";
    const text = [url, url.origin, url.protocol, url.host, url.hostname, url.port, url.pathname, url.search, url.hash].join();

    const bytes = crypto.getRandomValues(new Uint8Array(16));
    await crypto.subtle.digest("SHA-256", bytes);
    await crypto.subtle.sign("HMAC", await crypto.subtle.importKey("raw", bytes, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]), bytes);

    const packed = await new Response(new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"))).arrayBuffer();
    await new Response(new Response(packed).body?.pipeThrough(new DecompressionStream("gzip"))).text();
  }
}
