"""The `outrider` commands and the code behind them."""
