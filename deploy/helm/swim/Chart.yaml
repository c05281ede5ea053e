apiVersion: v2
name: swim
description: Agents for cluster membership, failure detection and service discovery by gossip
type: application
# Both are the version of Cargo.toml.
version: 0.13.0
appVersion: "0.13.0"
