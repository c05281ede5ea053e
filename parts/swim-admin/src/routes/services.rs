//! `/v1/services`: registers the services of this agent, and lists those of all members.

pub(crate) mod changes;
pub(crate) mod list;
pub(crate) mod prometheus;

use axum::http::StatusCode;
use swim_catalog::{Catalog, CatalogError};

use crate::{Admin, ApiError};
pub use changes::{IdBody, MaintenanceRequest, RemoveRequest, ReportRequest};
pub use list::{InstanceBody, MAX_PROBLEMS, ServiceCount, ServicesBody};

pub(super) fn catalog(admin: &Admin) -> Result<&Catalog, ApiError> {
    admin
        .catalog
        .as_ref()
        .ok_or_else(|| ApiError::not_found("this agent has no catalog of services"))
}

impl From<CatalogError> for ApiError {
    fn from(error: CatalogError) -> Self {
        match error {
            CatalogError::Invalid(why) => Self::bad_request(why),
            CatalogError::Unknown(_) | CatalogError::UnknownCheck(_) => {
                Self::not_found(error.to_string())
            }
            CatalogError::Configured(_) => Self::conflict(error.to_string()),
            CatalogError::OtherOwner(_) => Self::lacks_right(&error.to_string()),
            CatalogError::OutcomeOpen(_) => {
                Self::new(StatusCode::GATEWAY_TIMEOUT, error.to_string())
            }
            // Only the program has a catalog.
            CatalogError::Keys(error) => super::kv::api_error(&error, true),
            _ => Self::unavailable(error.to_string()),
        }
    }
}
