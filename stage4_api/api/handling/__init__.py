"""What every route uses: its declaration, the validation of requests, errors, and waiting."""
