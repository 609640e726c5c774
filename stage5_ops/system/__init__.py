"""What spans all features: metrics, the main pages of the console, and the limits of the role `runner`."""
