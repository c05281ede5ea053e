"""Runs the chart, the manifest and the recipes of the manual under real kubelets."""
