"""Time zones, `strftime` and locales agree with native CPython on Linux, in Python and in JavaScript."""

import json
import os
import random
import time
from datetime import UTC, datetime, timedelta
from functools import cache
from textwrap import dedent
from zoneinfo import ZoneInfo

from .fixtures import SEED, PythonTest, shared_node
from .references import native_programs, output_of, time_zone_directory

VANCOUVER_NINE = datetime(2027, 1, 15, 16, tzinfo=UTC)

FORMATTING = """
import json, time
from datetime import datetime, timezone, timedelta
def outcomes(cases):
    for text, secs in cases:
        moment = datetime(1970, 1, 1, tzinfo=timezone(timedelta(hours=-3.5))) + timedelta(seconds=secs)
        tuples = time.localtime(secs), (*moment.timetuple()[:8], 0)
        yield [moment.strftime(text), moment.date().strftime(text), *(time.strftime(text, fields) for fields in tuples)]
"""
LOCAL_TIMES = """
import json, os, time
from datetime import datetime
def outcomes(cases):
    for setting, times in cases:
        os.environ["TZ"] = setting
        time.tzset()
        yield [setting, time.tzname, time.timezone, time.altzone, time.daylight]
        for secs in times:
            local = time.localtime(secs)
            text = datetime.fromtimestamp(secs).astimezone().isoformat()
            yield [setting, secs, local, time.strftime("%Z %z %s", local), time.mktime(local), text]
"""


@cache
def version():
    """`scripts/advisories` checks that it is the newest."""
    return shared_node().alice.result("open('/usr/share/zoneinfo/+VERSION').read().strip()")


def reference_zone(name):
    with (time_zone_directory(version()) / name).open("rb") as file:
        return ZoneInfo.from_file(file)


def sample_times(zone, generator, last_year):
    """Random times, and both sides of each change in three years."""

    def offset(secs):
        return (datetime.fromtimestamp(0, UTC) + timedelta(seconds=secs)).astimezone(zone).utcoffset().total_seconds()

    times = [generator.randrange(0, (last_year - 1970) * 31_536_000) for _ in range(10)]
    for year in 2026, 2027, generator.randrange(1971, last_year):
        for month in range(12):
            low = (year - 1970) * 31_556_952 + month * 2_629_746
            high = low + 2_629_746
            if offset(low) != offset(high):
                while high - low > 1:
                    middle = (low + high) // 2
                    low, high = (middle, high) if offset(middle) == offset(low) else (low, middle)
                times += [low, high]
    return [[secs, offset(secs)] for secs in times]


def zone_samples(last_year):
    generator = random.Random(SEED)
    print(f"seed {SEED}")
    names = sorted(set((time_zone_directory(version()).parent / "zones").read_text().split()) - {"Factory"})
    return {name: sample_times(reference_zone(name), generator, last_year) for name in names}


class TimeZones(PythonTest):
    def test_javascript_has_the_current_rules(self):
        code = """
            const seconds = (text) => { const [, sign, ...parts] = /GMT(?:([-+])(\\d+):(\\d+)(?::(\\d+))?)?$/.exec(text);
              return (sign === "-" ? -1 : 1) * parts.reduce((sum, part = 0) => sum * 60 + Number(part), 0); };
            Object.entries(input).flatMap(([timeZone, samples]) => {
              const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
              return samples.map(([secs, offset]) => {
                const zoned = Temporal.Instant.fromEpochMilliseconds(secs * 1000).toZonedDateTimeISO(timeZone);
                return [timeZone, secs, offset, seconds(format.format(secs * 1000)), zoned.offsetNanoseconds / 1e9];
              }).filter(([, , offset, ...actual]) => actual.some((value) => value !== offset));
            }).slice(0, 30)
        """
        self.assertEqual(self.alice.result(code, language="javascript", input=zone_samples(2200)), [])

    def test_javascript_keeps_names_regions_and_aliases(self):
        code = f"""
            const date = new Date("{VANCOUVER_NINE.isoformat()}");
            const show = (timeZone) => date.toLocaleTimeString("en", {{ timeZone, timeZoneName: "short" }});
            [["America/Vancouver", "America/Los_Angeles", "PST", "SystemV/EST5EDT"].map((zone) => show(zone).replace(/\\s/g, " ")),
             new Intl.Locale("de-CH").getTimeZones(), Intl.supportedValuesOf("timeZone").length > 400]
        """
        times = ["9:00:00 AM PDT", "8:00:00 AM PST", "8:00:00 AM PST", "11:00:00 AM GMT-5"]
        self.assertEqual(self.alice.result(code, language="javascript"), [times, ["Europe/Zurich"], True])

    def test_python_has_the_current_rules(self):
        code = dedent("""
            import datetime, dateutil.tz, dateutil.zoneinfo, pandas, pytz, zoneinfo
            def offsets(name, secs):
                bundled = dateutil.zoneinfo.get_zonefile_instance().get(name)
                zones = zoneinfo.ZoneInfo(name), pytz.timezone(name), dateutil.tz.gettz(name), bundled
                moments = [datetime.datetime.fromtimestamp(secs, zone) for zone in zones if zone]
                moments.append(pandas.Timestamp(secs, unit="s", tz="UTC").tz_convert(name))
                utc = datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=secs)
                return [(moment.replace(tzinfo=None) - utc).total_seconds() for moment in moments]
            # pytz rounds offsets to minutes.
            wrong = [(name, secs, offset, actual) for name, samples in input.items() for secs, offset in samples
                     if offset % 60 == 0 and set(actual := offsets(name, secs)) != {offset}]
            [wrong[:30], pytz.OLSON_VERSION, sorted(set(input) - zoneinfo.available_timezones())]
        """)
        self.assertEqual(self.alice.result(code, input=zone_samples(2037)), [[], version(), []])


class NativeComparisons(PythonTest):
    def assert_native(self, code, cases):
        environment = os.environ | {"TZ": "UTC", "TZDIR": str(time_zone_directory(version()))}
        script = f"{code}\nprint(json.dumps(list(outcomes(json.loads(input())))))"
        expected = json.loads(output_of(native_programs() / "python", "-c", script, input=json.dumps(cases), env=environment))
        actual = json.loads(self.alice.result(f"{code}\njson.dumps(list(outcomes(json.loads(input))))", input=json.dumps(cases)))
        labels = cases if len(cases) == len(expected) else range(len(expected))
        self.assertEqual([row for row in zip(labels, actual, expected, strict=True) if row[1] != row[2]][:15], [])

    def test_strftime_has_the_directives_and_flags_of_glibc(self):
        generator = random.Random(SEED)
        print(f"seed {SEED}")

        def random_time():
            return generator.choice([generator.randrange(2_000_000_000), generator.randrange(-62_000_000_000, 250_000_000_000)])

        prefixes = ["", "-", "_", "0", "^", "#", "E", "O", "1", "7", "-7", "_7", "07", "^#", "#E", "^O", "0_", "+", ":"]
        texts = [f"[%{prefix}{chr(letter)}]" for prefix in prefixes for letter in range(32, 127)]
        texts += ["%", "a%", "%-", "%5", "%E", "%é", "%-é %l", "é%l年%-m月", "%l\0%k", "\ud83d%l", "Due %b %d at %l:%M %p", ""]
        cases = [[text, random_time()] for text in texts for _ in range(2)]
        self.assert_native(FORMATTING, [*cases, ["%Y %G %C %F %c %-Y %%Y", -62_000_000_000]])

    def test_tzset_selects_the_local_zone(self):
        generator = random.Random(SEED)
        print(f"seed {SEED}")
        settings = ["UTC", "", ":Asia/Kolkata", "America/New_York", "Australia/Lord_Howe", "America/Vancouver"]
        settings += ["America/Santiago", "Asia/Gaza"]
        settings += ["JST-9", "<+0545>-5:45", "CET-1CEST,M3.5.0,M10.5.0/3", "AEST-10AEDT,M10.1.0,M4.1.0/3"]
        times = [1_793_511_000, 1_793_514_600, *(generator.randrange(10**8, 10**digits) for digits in (9, 10, 11) for _ in range(15))]
        self.assert_native(LOCAL_TIMES, [[setting, times] for setting in settings])

    def test_pandas_formats_like_datetime(self):
        code = """import pandas as pd
moment = pd.Timestamp("2026-03-05 15:04")
text = "%-d %^b %l%P %Q"
[moment.strftime(text), pd.Series([moment]).dt.strftime(text)[0], moment.to_period("min").strftime("%-d %^b %k%P %Q"),
 pd.Series([moment]).to_csv(date_format=text)]"""
        self.assertEqual(self.alice.result(code), ["5 MAR  3pm %Q", "5 MAR  3pm %Q", "5 MAR 15pm %Q", ",0\n0,5 MAR  3pm %Q\n"])

    def test_a_script_has_its_own_zone(self):
        code = dedent("""
            import os, subprocess, sys, time
            script = "import datetime; print(datetime.datetime.fromtimestamp(0).hour)"
            hour = subprocess.check_output([sys.executable, "-c", script], env={"TZ": "Asia/Tokyo"})
            subprocess.run([sys.executable, "-c", "import os, time; os.environ['TZ'] = 'EST5'; time.tzset()"], check=True)
            [int(hour), time.localtime(0).tm_hour, time.tzname]
        """)
        self.assertEqual(self.alice.result(code), [9, 0, ["UTC", "UTC"]])

    def test_mktime_notices_a_new_zone(self):
        code = "import os, time\nos.environ['TZ'] = 'Asia/Tokyo'\ntime.mktime((1970, 1, 2, 0, 0, 0, 0, 0, -1))"
        self.assertEqual(self.alice.result(code), 54_000)

    def test_monotonic_clocks_count_the_time_between_runs(self):
        readings = "[time.time(), time.monotonic(), time.perf_counter()]"
        before = self.alice.result(f"import time\n{readings}", session=self.session)
        time.sleep(3)
        after = self.alice.result(readings, session=self.session)
        wall_secs, *others = (end - start for start, end in zip(before, after, strict=True))
        for secs in others:
            self.assertAlmostEqual(secs, wall_secs, delta=1.5)

    def test_the_process_clock_works_an_hour_after_the_start(self):
        before = self.alice.result("import time\ntime.process_time()", session=self.session)
        advance = "{ const now = performance.now.bind(performance); performance.now = () => now() + 3_600_000 }"
        self.alice.result(f"{advance}; 0", session=self.session, language="javascript")
        readings = "[time.process_time(), time.process_time_ns() / 1e9, time.get_clock_info('process_time').monotonic]"
        *clocks, is_monotonic = self.alice.result(readings, session=self.session)
        self.assertGreater(min(clocks) - before, 3600)
        self.assertTrue(is_monotonic)

    def test_replaced_functions_act_like_built_in_ones(self):
        code = dedent("""
            import os, pickle, time
            class Clock:
                format, sleep, process = time.strftime, time.sleep, os.getpid
            functions = [time.strftime, time.localtime, time.mktime, time.sleep, os.getpid]
            copies = pickle.loads(pickle.dumps(functions))
            [Clock().format("%l", time.gmtime(0)), Clock().sleep(0), Clock().process() > 0, copies == functions]
        """)
        self.assertEqual(self.alice.result(code), ["12", None, True, True])

    def test_an_unknown_zone_warns(self):
        reply = self.alice.run("import os, time\nos.environ['TZ'] = 'Europe/Bonn'\ntime.tzset()\ntime.timezone")
        self.assertEqual(reply["result"], 0)
        self.assertIn("TZ=Europe/Bonn", str(reply["warnings"]))

    def test_setlocale_refuses_missing_locales(self):
        for call in (
            "locale.setlocale(locale.LC_ALL, 'de_DE.UTF-8')",
            "locale.setlocale(locale.LC_TIME, ('fr_FR', 'UTF-8'))",
            "os.environ['LC_NUMERIC'] = 'de_DE'; locale.setlocale(locale.LC_ALL, '')",
            "calendar.LocaleTextCalendar(locale='es_ES').formatmonth(2026, 3)",
        ):
            with self.subTest(call):
                self.assertIn("unsupported locale setting", self.alice.error(f"import calendar, locale, os\n{call}")["message"])
        code = "from locale import *\nfor name in '', 'C', 'POSIX', 'C.utf8', setlocale(LC_ALL): setlocale(LC_ALL, name)"
        self.assertIsNone(self.alice.result(code))
