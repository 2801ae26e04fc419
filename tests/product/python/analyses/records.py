"""Logs, text, and analyses with the standard library."""

import contextlib
import csv
import difflib
import hashlib
import json
import sqlite3
import statistics
import unicodedata
from collections import Counter, defaultdict
from decimal import ROUND_HALF_UP, Decimal
from urllib.parse import parse_qs, urlsplit

import numpy as np
import pandas as pd
from loading import customers, events, orders


def visits():
    frame = events()
    visit = frame.groupby("user").time.diff().gt(pd.Timedelta("30min")).groupby(frame.user).cumsum().rename("visit")
    spans = frame.groupby(["user", visit]).time.agg(["min", "max", "size"])
    return (spans["max"] - spans["min"]).dt.total_seconds().describe(), spans["size"].value_counts()


def purchase_attribution():
    frame = events()
    searches = frame[frame.url.str.startswith("/search")]
    searches = searches.assign(term=searches.url.map(lambda url: parse_qs(urlsplit(url).query)["q"][0]))
    purchases = pd.merge_asof(frame[frame.url == "/pay"], searches, on="time", by="user", tolerance=pd.Timedelta("6h"))
    return purchases.term.value_counts(dropna=False)


def latency_from_broken_json():
    payloads = []
    for text in events().payload:
        with contextlib.suppress(json.JSONDecodeError):
            payloads.append(json.loads(text))
    return pd.json_normalize(payloads).groupby("device.os", dropna=False).ms.describe(percentiles=[0.5, 0.95, 0.99])


def traffic_in_chunks():
    with pd.read_csv("events.csv.gz", sep="\t", chunksize=300) as chunks:
        totals = pd.concat(chunk.groupby("url").bytes.sum() for chunk in chunks).groupby(level=0).sum()
    return totals, totals.sum(), events().bytes.astype(int).to_numpy().sum()


def duplicate_names():
    names = Counter(unicodedata.normalize("NFKD", name).casefold().encode("ascii", "ignore").decode().strip() for name in customers().name)
    return names.most_common(), {name: difflib.get_close_matches(name, names, cutoff=0.7) for name in names}


def contact_validation():
    contact = customers().contact
    emails = contact.str.lower().str.extract(r"^(?P<user>[\w.]+)@(?P<domain>\w+\.\w+)$")
    phones = contact[contact.str.match(r"\+\d")].str.replace(r"\D", "", regex=True).astype("Int64")
    return emails.domain.value_counts(dropna=False), phones.head(10)


def keywords_by_region():
    frame = orders().dropna(subset="note")
    words = frame.assign(word=frame.note.str.casefold().str.findall(r"\w+")).explode("word", ignore_index=True)
    rarity = np.log(len(frame) / words.groupby("word").order_id.nunique())
    return pd.crosstab(words.region, words.word, normalize="index") * rarity


def exact_tax():
    taxes = defaultdict(list)
    with open("orders.csv", encoding="utf-8-sig", newline="") as file:
        for row in csv.DictReader(file):
            if row["Quantity"].isdigit() and row["Unit Price"].startswith("$"):
                net = Decimal(row["Unit Price"][1:].replace(",", "")) * int(row["Quantity"])
                taxes[row["Product"]].append((net * Decimal("0.19")).quantize(Decimal("0.01"), ROUND_HALF_UP))
    return {product: [sum(values), statistics.median(values), statistics.stdev(values)] for product, values in taxes.items()}


def top_customers_in_sql():
    query = """
        with totals as (select segment, customer, sum(revenue) as total, date(max(date)) as latest
                        from orders join customers using (customer) group by 1, 2)
        select * from (select *, rank() over (partition by segment order by total desc) as place from totals)
        where place <= 3 order by segment, place"""
    with contextlib.closing(sqlite3.connect("shop.db")) as database:
        orders().to_sql("orders", database)
        customers().to_sql("customers", database)
        return pd.read_sql(query, database)


def pseudonymized_export():
    frame = customers().drop(columns="contact")
    frame["name"] = frame.name.map(lambda name: hashlib.sha256(name.encode()).hexdigest()[:12])
    frame["born"] = frame.born.dt.year.astype("Int64") // 10 * 10
    frame.to_csv("export.csv.zip", index=False, encoding="utf-16")
    exported = pd.read_csv("export.csv.zip", encoding="utf-16")
    return exported.head(20).to_json(orient="records", lines=True), exported.groupby(["born", "segment"]).size().min()
