//! Decides whether this host can offer a [`Service`] and run its checks.

use crate::check::Check;
use crate::error::CatalogError;
use crate::priority;
use crate::service::Service;

impl Service {
    /// Checks a service that does not come from the configuration.
    pub(crate) fn validate_registration(&self) -> Result<(), CatalogError> {
        self.refuse_privileges().and_then(|()| self.validate())
    }

    /// Refuses the checks that only the configuration may have.
    pub(crate) fn refuse_privileges(&self) -> Result<(), CatalogError> {
        let Some(privilege) = self.checks.iter().find_map(Check::privilege) else { return Ok(()) };
        let why = format!("a check with {privilege} is allowed only in the configuration file");
        Err(CatalogError::Invalid(why))
    }

    /// Checks all fields.
    ///
    /// # Errors
    /// The first field that is invalid.
    pub fn validate(&self) -> Result<(), CatalogError> {
        self.validate_accepted()?;
        priority::validate(&self.metadata).map_err(CatalogError::Invalid)
    }

    /// Checks a service that is stored. An older release may have accepted it.
    pub(crate) fn validate_accepted(&self) -> Result<(), CatalogError> {
        self.validate_fields()?;
        self.checks.iter().try_for_each(Check::validate).map_err(CatalogError::Invalid)
    }
}
