"""Aurora beside a Multi-AZ instance of the same region, with real amounts of data and under load."""
