//! The list `packages` of the `[python]` table, and its default.

use super::{PythonError, PythonRequirement, python_package_name};

pub(super) const PACKAGES_MAX: usize = 200;
const DEFAULT_ENTRY: &str = "@default";
/// The packages of the default set that the template imports.
const PRELOADED: [&str; 3] = ["numpy", "pandas", "matplotlib"];
/// The other packages of the default set, and their modules. A tool's description names the first ones.
const ON_DEMAND: [(&str, &str); 33] = [
    ("scipy", "scipy"),
    ("scikit-learn", "sklearn"),
    ("seaborn", "seaborn"),
    ("requests", "requests"),
    ("openpyxl", "openpyxl"),
    ("python-docx", "docx"),
    ("python-pptx", "pptx"),
    ("reportlab", "reportlab"),
    ("pypdf", "pypdf"),
    ("plotly", "plotly"),
    ("pyarrow", "pyarrow"),
    ("sympy", "sympy"),
    ("statsmodels", "statsmodels"),
    ("pytest", "pytest"),
    ("beautifulsoup4", "bs4"),
    ("defusedxml", "defusedxml"),
    ("fpdf2", "fpdf"),
    ("html5lib", "html5lib"),
    ("httpx", "httpx"),
    ("jinja2", "jinja2"),
    ("lxml", "lxml"),
    ("networkx", "networkx"),
    ("pdfplumber", "pdfplumber"),
    ("pg8000", "pg8000"),
    ("pillow", "PIL"),
    ("pymysql", "pymysql"),
    ("pyyaml", "yaml"),
    ("redis", "redis"),
    ("sqlalchemy", "sqlalchemy"),
    ("tabulate", "tabulate"),
    ("tqdm", "tqdm"),
    ("xlrd", "xlrd"),
    ("xlsxwriter", "xlsxwriter"),
];

/// The packages that Python code may import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonPackages {
    /// The packages that are downloaded at startup and imported into the template.
    pub preloaded: Vec<PythonRequirement>,
    /// The packages of the default set that are downloaded on first import, and their modules.
    pub on_demand: Vec<(&'static str, &'static str)>,
    /// Code may also install the packages whose names start with one of these.
    pub prefixes: Vec<String>,
}

impl PythonPackages {
    pub(super) fn default_set() -> Self {
        Self {
            preloaded: PRELOADED.map(PythonRequirement::any_version).to_vec(),
            on_demand: ON_DEMAND.to_vec(),
            prefixes: Vec::new(),
        }
    }

    pub(super) fn parse(entries: &[String]) -> Result<Self, PythonError> {
        if entries.len() > PACKAGES_MAX {
            return Err(PythonError::TooManyPackages);
        }
        let mut named: Vec<PythonRequirement> = Vec::new();
        let mut prefixes = Vec::new();
        for entry in entries.iter().filter(|entry| *entry != DEFAULT_ENTRY) {
            let Some(requirement) = PythonRequirement::parse(entry) else {
                prefixes.push(prefix_of(entry).ok_or_else(|| PythonError::Package(entry.clone()))?);
                continue;
            };
            if named.iter().any(|other| other.name == requirement.name) {
                return Err(PythonError::Duplicate(requirement.name));
            }
            named.push(requirement);
        }
        let has_default = entries.iter().any(|entry| entry == DEFAULT_ENTRY);
        let is_implied = |name: &str| {
            (has_default || prefixes.iter().any(|prefix| name.starts_with(prefix)))
                && named.iter().all(|requirement| requirement.name != name)
        };
        let mut packages = Self::default_set();
        packages.on_demand.retain(|(name, _)| is_implied(name));
        packages
            .preloaded
            .retain(|package| is_implied(&package.name));
        packages.preloaded.extend(named);
        packages.prefixes = prefixes;
        Ok(packages)
    }

    /// Whether code may install the package with this normalized name.
    pub fn allows(&self, name: &str) -> bool {
        self.preloaded.iter().any(|package| package.name == name)
            || self.on_demand.iter().any(|(package, _)| *package == name)
            || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
    }

    /// The requirements that the template is built from.
    pub fn preloaded_entries(&self) -> Vec<String> {
        self.preloaded.iter().map(ToString::to_string).collect()
    }

    /// The patterns and names of the packages that are downloaded on first use.
    pub fn on_demand_entries(&self) -> impl Iterator<Item = String> {
        let patterns = self.prefixes.iter().map(|prefix| format!("{prefix}*"));
        patterns.chain(self.on_demand.iter().map(|(name, _)| (*name).to_owned()))
    }
}

/// Normalizes a pattern such as `Acme_*` to the prefix `acme-`.
fn prefix_of(pattern: &str) -> Option<String> {
    // Unlike a name, a prefix may be empty or end with a separator.
    let mut name = python_package_name(&format!("{}x", pattern.strip_suffix('*')?))?;
    name.pop();
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(entries: &str) -> PythonPackages {
        let entries: Vec<_> = entries.split(' ').map(str::to_owned).collect();
        PythonPackages::parse(&entries).unwrap()
    }

    #[test]
    fn a_list_replaces_the_default_set() {
        let packages = parse("Acme_* httpx[HTTP2]>=0.27,<1 six==1.*");
        assert_eq!(
            packages.preloaded_entries(),
            ["httpx[http2]>=0.27,<1", "six==1.*"]
        );
        assert!(packages.allows("acme-tools") && packages.allows("httpx"));
        assert!(!packages.allows("acmetools") && !packages.allows("scipy"));
    }

    #[test]
    fn a_named_package_overrides_the_default_set() {
        for entries in ["@default pandas<4 scipy", "* pandas<4 scipy"] {
            let packages = parse(entries);
            assert_eq!(
                packages.preloaded_entries(),
                ["numpy", "matplotlib", "pandas<4", "scipy"]
            );
            assert_eq!(packages.on_demand, ON_DEMAND[1..]);
            assert_eq!(packages.allows("other"), entries.starts_with('*'));
        }
    }
}
