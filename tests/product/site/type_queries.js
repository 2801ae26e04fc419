// Runs in the site's home page: types each query into the search dialog, and posts the links that the dialog shows.

const queries = await (await fetch("/queries")).json();

async function until(condition) {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
  return condition();
}

const dialog = await until(() => [...document.body.children].find((element) => element.shadowRoot?.querySelector("input"))?.shadowRoot);
const status = () => dialog.querySelector("[role=status]").textContent;
document.querySelector(".md-search__button").click();

function type(text) {
  const input = dialog.querySelector("input");
  input.value = text;
  input.dispatchEvent(new Event("input", { bubbles: true }));
}

const results = {};
for (const query of queries) {
  type("");
  await until(() => status() === "");
  type(query);
  await until(() => dialog.querySelector("[role=option]"));
  results[query] = [...dialog.querySelectorAll("[role=option]")].map((link) => link.pathname.slice(1, -1));
}
await fetch("/results", { method: "POST", body: JSON.stringify(results) });
