"""Loads and cleans the files of messy_files.py, and converts results to JSON values."""

import math
import platform
from importlib.metadata import version

import numpy as np
import pandas as pd


def versions():
    return [platform.python_version(), *map(version, ["numpy", "pandas", "matplotlib", "openpyxl", "python-dateutil"])]


def plain(value):
    """Converts to nested lists, which preserve the order of rows and keys."""
    if isinstance(value, pd.DataFrame):
        return plain([value.columns, *value.itertuples(name=None)])
    if isinstance(value, dict | pd.Series):
        return plain(list(value.items()))
    if isinstance(value, list | tuple | np.ndarray | pd.Index):
        return [plain(item) for item in value]
    if isinstance(value, np.number | np.bool_):
        return plain(value.item())
    is_json = value is None or isinstance(value, int | str) or (isinstance(value, float) and math.isfinite(value))
    return value if is_json else str(value)


def raw_orders():
    frame = pd.read_csv("orders.csv", dtype=str, usecols=range(9), encoding="utf-8-sig")
    return frame.rename(columns=lambda name: name.strip().lower().replace(" ", "_"))


def orders():
    frame = raw_orders().drop_duplicates()
    frame["date"] = pd.to_datetime(frame.date, format="mixed", errors="coerce")
    frame["region"] = frame.region.str.strip().str.title()
    frame["quantity"] = pd.to_numeric(frame.quantity, errors="coerce")
    frame["unit_price"] = pd.to_numeric(frame.unit_price.str.replace(r"[$,)]", "", regex=True).str.replace("(", "-"), errors="coerce")
    frame["discount"] = frame.discount.str.rstrip(" %").astype(float).fillna(0) / 100
    frame["revenue"] = frame.quantity * frame.unit_price * (1 - frame.discount)
    return frame.dropna(subset=["date", "revenue"])


def customers():
    options = {"sep": ";", "decimal": ",", "thousands": ".", "encoding": "cp1252", "skiprows": 1, "na_values": ["k.A.", "?"]}
    frame = pd.read_csv("customers.csv", dtype={"customer": str, "born": str}, **options)
    return frame.assign(born=pd.to_datetime(frame.born, format="%d.%m.%Y"))


def sensors():
    frame = pd.read_csv("sensors.csv", comment="#", na_values={"temperature": [-999, 85]}).drop_duplicates("time")
    return frame.set_index(pd.to_datetime(frame.pop("time"), unit="s", utc=True))


def events():
    frame = pd.read_csv("events.csv.gz", sep="\t")
    return frame.assign(time=pd.to_datetime(frame["at"], format="ISO8601", utc=True)).sort_values(["time", "user"])


def staff():
    def date_of(cell):
        return pd.to_datetime(cell, unit="D", origin="1899-12-30") if isinstance(cell, int) else pd.Timestamp(cell)

    frame = pd.read_excel("company.xlsx", header=2, skipfooter=1, dtype={"Hired": object})
    salary = pd.to_numeric(frame.Salary.astype(str).str.replace(",", ""), errors="coerce")
    return frame.assign(Team=frame.Team.ffill(), Hired=pd.to_datetime(frame.Hired.map(date_of)), Salary=salary)


def budgets():
    sheets = pd.read_excel("company.xlsx", ["North", "South", "East", "West"], header=[0, 1], index_col=0, na_values="tbd")
    return pd.concat(sheets, names=["region", "product"])
