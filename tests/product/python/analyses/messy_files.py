"""Writes seeded CSV and XLSX files with the defects of real exports into the working directory: messy_files.py SEED"""

import csv
import gzip
import json
import math
import random
import sys
from datetime import datetime, timedelta

from openpyxl import Workbook

rng = random.Random(int(sys.argv[1]))
START = datetime(2024, 1, 1)
PRODUCTS = {"Desk": 1249.5, "Chair, black": 189.99, 'Monitor 27"': 329, "Cable": 4.35, "Café table": 410.1, "Lamp": 38.75}
REGIONS = ["North", "South", "East", "West"]
NOTES = ["", "", "late delivery,\ncalled twice", 'said "great" 👍', "REFUND requested", "配送が遅い", "great price, late invoice"]


def sometimes(value, *defects, rate=0.06):
    return rng.choice(defects) if rng.random() < rate else value


def untidy(text):
    return sometimes(text, text.upper(), text.lower(), f" {text} ", f"{text}\xa0", rate=0.3)


def write_orders():
    with open("orders.csv", "w", encoding="utf-8-sig", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(["Order ID", " Customer", "Date", "Region ", "Product", "Quantity", "Unit Price", "Discount", "Note"])
        for number in range(1500):
            product = rng.choice(list(PRODUCTS))
            price = PRODUCTS[product] * rng.uniform(0.9, 1.1)
            date = (START + timedelta(rng.randrange(366))).strftime(rng.choice(["%Y-%m-%d", "%m/%d/%Y", "%d %b %Y"]))
            row = [9_007_199_254_740_000 + number, f"{rng.randrange(220):05}", sometimes(date, "", "2024-02-30")]
            row += [untidy(rng.choice(REGIONS)), product, sometimes(rng.randint(1, 12), "N/A", "two", 500)]
            row += [sometimes(f"${price:,.2f}", f"({price:.2f})", "-"), rng.choice(["", "5%", "12.5 %"]), rng.choice(NOTES)]
            writer.writerows(sometimes([row], [row, row], [row, []], [[*row, "stray"]], [row[:-2]]))


def write_customers():
    with open("customers.csv", "w", encoding="cp1252", newline="") as file:
        file.write("Kundenexport, Beträge in €\r\n")
        writer = csv.writer(file, delimiter=";")
        writer.writerow(["customer", "name", "born", "credit", "contact", "segment"])
        for number in range(10, 240):
            name = f"{rng.choice(['Zoë', 'Zoe', 'José', 'Søren', 'Anne'])} {rng.choice(['Müller', 'Muller', 'Weiß', 'Weiss', 'Núñez'])}"
            born = f"{START - timedelta(rng.randrange(7000, 32000)):%d.%m.%Y}"
            credit = f"{rng.lognormvariate(8, 1):,.2f}".translate(str.maketrans(",.", ".,"))
            contact = rng.choice([f"User{number}@{rng.choice('abc')}.example", f"+49 (30) 555-{number:04}", "none@"])
            writer.writerow([f"{number:05}", untidy(name), sometimes(born, "?"), sometimes(credit, "k.A."), contact, rng.choice("ABC")])


def write_sensors():
    with open("sensors.csv", "w") as file:
        file.write("time,temperature,humidity,power\n")
        for hour in range(1200):
            temperature = 12 + hour / 200 + 6 * math.sin(hour * math.tau / 24) + rng.gauss()
            line = f"{1_709_251_200 + hour * 3600},{sometimes(round(temperature, 3), -999, '', 85)},"
            line += f"{80 - 2 * temperature + rng.gauss(0, 4):.2f},{900 - 20 * temperature + rng.gauss(0, 30):.5e}\n"
            file.write(sometimes(line, "", "# logger restarted\n", line * 2))


def write_events():
    with gzip.open("events.csv.gz", "wt", newline="") as file:
        writer = csv.writer(file, delimiter="\t")
        writer.writerow(["at", "user", "url", "bytes", "payload"])
        for second in rng.sample(range(300_000), 2000):
            at = (START + timedelta(seconds=second)).isoformat() + rng.choice(["Z", "+05:30", ".250-08:00"])
            url = rng.choices(["/home", "/search?q=caf%C3%A9+table", "/search?q=lamp&page=2", "/cart", "/pay"], [9, 3, 3, 2, 1])[0]
            payload = json.dumps({"device": {"os": rng.choice(["ios", "linux", None])}, "ms": rng.expovariate(0.01)})
            writer.writerow([at, rng.randrange(90), url, rng.randrange(50_000_000), sometimes(payload, payload[:15], "{}")])


def write_workbook():
    book = Workbook()
    staff = book.active
    staff.title = "Staff"
    staff.append(["Staff list (draft)"])
    staff.merge_cells("A1:G1")
    staff.append([])
    staff.append(["Team", "Id", "Manager", "Hired", "Salary", "Remote", "Hours"])
    for number in range(120):
        hired = START - timedelta(rng.randrange(5000))
        salary = rng.randrange(40_000, 160_000)
        row = [REGIONS[number // 30], number, rng.randrange(number) if number else None]
        row += [sometimes(hired, f"{hired:%B %d, %Y}", (hired - datetime(1899, 12, 30)).days, rate=0.2)]
        row += [sometimes(salary, f"{salary:,}", "#REF!", rate=0.15), rng.choice([True, False, "yes", "N", None])]
        staff.append([*row, timedelta(minutes=rng.randrange(1200, 3000))])
        staff.row_dimensions[number + 4].hidden = rng.random() < 0.1
    staff.append(["Total", None, None, None, "=SUM(E4:E123)"])
    for first in range(4, 124, 30):
        staff.merge_cells(f"A{first}:A{first + 29}")
    for region in REGIONS:
        sheet = book.create_sheet(region)
        sheet.append([None, "Plan", None, None, None, "Actual"])
        sheet.append([None, *["Q1", "Q2", "Q3", "Q4"] * 2])
        sheet.merge_cells("B1:E1")
        sheet.merge_cells("F1:I1")
        for product in rng.sample(list(PRODUCTS), 5):
            sheet.append([product, *(sometimes(round(rng.uniform(1e3, 9e4), 2), None, "tbd") for _ in range(8))])
    book.save("company.xlsx")


write_orders()
write_customers()
write_sensors()
write_events()
write_workbook()
