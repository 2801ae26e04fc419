"""Reading, editing and writing Excel files."""

from collections import Counter

import openpyxl
import pandas as pd
from loading import budgets, orders, staff
from openpyxl.formula.translate import Translator
from openpyxl.styles import Font


def workbook_audit():
    return {
        sheet.title: [
            sheet.dimensions,
            sorted(map(str, sheet.merged_cells.ranges)),
            Counter(cell.data_type for row in sheet for cell in row),
            [number for number, row in sheet.row_dimensions.items() if row.hidden],
        ]
        for sheet in openpyxl.load_workbook("company.xlsx")
    }


def salary_bands():
    frame = staff()
    salary = frame.Salary.fillna(frame.groupby("Team").Salary.transform("median"))
    return salary.groupby(frame.Team).quantile([0.1, 0.5, 0.9]).unstack(), salary.groupby(frame.Team).rank(pct=True).head(20)


def service_anniversaries():
    hired = staff().Hired
    jubilee = hired + pd.DateOffset(years=25)
    return hired.dt.isocalendar().head(10), jubilee.max().timestamp(), jubilee.dt.day_name().value_counts(), hired.median()


def overtime():
    frame = staff()
    extra = (pd.to_timedelta(frame.Hours) - pd.Timedelta(hours=40)).clip(lower=pd.Timedelta(0))
    return extra.dt.ceil("15min").groupby(frame.Team).agg(["sum", "mean", "max"])


def remote_work_independence():
    frame = staff()
    remote = frame.Remote.map({True: True, "yes": True, False: False, "N": False}).astype("boolean")
    observed = pd.crosstab(frame.Team, remote).to_numpy()
    expected = observed.sum(axis=1, keepdims=True) * observed.sum(axis=0) / observed.sum()
    return remote.value_counts(dropna=False), ((observed - expected) ** 2 / expected).sum()


def cost_by_manager():
    frame = staff().set_index("Id").fillna({"Salary": 0})
    reports = frame.groupby("Manager").groups

    def cost(person):
        return frame.Salary[person] + sum(map(cost, reports.get(person, [])))

    return frame.index.to_series().map(cost).nlargest(10)


def budget_variance():
    frame = budgets()
    variance = (frame["Actual"] - frame["Plan"]).stack().dropna()
    return variance.nsmallest(5), variance.groupby("region").idxmax(), variance.unstack("region").sum(min_count=18)


def budget_reconciliation():
    booked = budgets()["Actual"].reset_index().melt(["region", "product"], var_name="quarter", value_name="booked")
    frame = orders().assign(quarter=lambda rows: "Q" + rows.date.dt.quarter.astype(str))
    sold = frame.groupby(["region", "product", "quarter"], as_index=False).revenue.sum()
    return booked.merge(sold, how="left").eval("gap = revenue - booked").nlargest(12, "gap")


def report_round_trip():
    with pd.ExcelWriter("report.xlsx", engine="openpyxl") as writer:
        for region, rows in orders().groupby("region"):
            rows.head(15).to_excel(writer, sheet_name=region, index=False, freeze_panes=(1, 0))
    with pd.ExcelWriter("report.xlsx", mode="a", engine="openpyxl") as writer:
        staff().Salary.describe().to_excel(writer, sheet_name="Salaries")
    return pd.read_excel("report.xlsx", None)


def add_formulas():
    book = openpyxl.load_workbook("company.xlsx")
    formula = Translator("=SUM(F3:I3)/SUM($B$3:E3)", "J3")
    for (cell,) in book["North"]["J3:J7"]:
        cell.value = formula.translate_formula(cell.coordinate)
        cell.number_format = "0.0%"
        cell.font = Font(bold=cell.row % 2 == 0)
    book.save("edited.xlsx")
    return [(cell.value, cell.number_format, cell.font.bold) for cell in openpyxl.load_workbook("edited.xlsx")["North"]["J"]]
